// Package packaging gives programs the man pages and completions that scripts/install installs. It must not have any
// logic.
package packaging

import "embed"

// Files has the man pages that are written by hand, and the folder "completions".
//
//go:embed *.1 completions
var Files embed.FS
