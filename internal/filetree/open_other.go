//go:build !linux

package filetree

import "os"

// hasWriter cannot tell here. Volumes are served only on Linux.
func hasWriter(*os.File, Owner) bool { return false }
