package image

import (
	"regexp"
	"strings"

	"waypoint/runner/plugin"
)

// BuildLabel is the label of images that were built for an app: BuildID.
const BuildLabel = "waypoint.build"

var notAlphanumeric = regexp.MustCompile(`[^a-z0-9]+`)

// BuildID identifies the builds of an app: "project/app/workspace".
func BuildID(app plugin.App) string { return app.Project + "/" + app.Name + "/" + app.Workspace }

// Repository returns the name, without a tag, of the images that are built for an app.
func Repository(app plugin.App) string {
	name := notAlphanumeric.ReplaceAllString(strings.ToLower(app.Project+"-"+app.Name), "-")
	return "waypoint/" + strings.Trim(name, "-")
}

// ParseBuildID returns the project and the workspace in a BuildID. Both are empty if the text is none.
func ParseBuildID(id string) (project, workspace string) {
	parts := strings.Split(id, "/")
	if len(parts) != 3 {
		return "", ""
	}
	return parts[0], parts[2]
}
