// Package docs embeds the pages of the manual, so that "waypoint help" matches the installed release and needs no
// network. It must not know how they are shown.
package docs

import (
	"embed"
	"io/fs"
)

//go:embed tutorial.md guides/*.md operations/*.md reference/*.md
var pages embed.FS

// Pages returns the pages for users, in Markdown.
func Pages() fs.FS { return pages }
