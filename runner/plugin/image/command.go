package image

import (
	"path"
	"slices"
)

// EntrypointPath is the path of the entrypoint in a container. It is in a directory of its
// own, so that a volume can hold it where the image's file system is read-only.
const EntrypointPath = "/.waypoint/waypoint-entrypoint"

// StartsEntrypoint reports whether a container's command starts the entrypoint, wherever that is installed in the
// image. The command is the container's Entrypoint, or its Cmd if it has no Entrypoint.
func StartsEntrypoint(command []string) bool {
	return len(command) > 0 && path.Base(command[0]) == path.Base(EntrypointPath)
}

// AddEntrypoint returns the Entrypoint of an image's configuration with the entrypoint
// before what is there. The image's Cmd stays as it is.
func AddEntrypoint(entrypoint []string) []string {
	if StartsEntrypoint(entrypoint) {
		return entrypoint
	}
	return slices.Concat([]string{EntrypointPath}, entrypoint)
}
