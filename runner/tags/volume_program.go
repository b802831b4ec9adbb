package tags

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// programDir is the VOLUME to which the images of programsInVolumes copy their programs.
const programDir = "/var/www/html"

// programsInVolumes returns the programs whose official images copy them to programDir only if that lacks them, by the
// names of those images. Nextcloud and Roundcube are not among them, because their images upgrade the copy.
func programsInVolumes() map[string]string {
	return map[string]string{"wordpress": "WordPress", "joomla": "Joomla", "matomo": "Matomo", "yourls": "YOURLS"}
}

// ProgramInVolume returns sentences for users if a newer image is known to leave an app's program as it is, and otherwise
// "". The mounts are like "NAME:/path" or "NAME:/path:ro".
func ProgramInVolume(image string, mounts []string) string {
	repository, tag, _ := strings.Cut(path.Base(image), ":")
	program := programsInVolumes()[repository]
	isCommandLine := strings.HasPrefix(tag, "cli") // Those tags of WordPress have only the program "wp".
	keepsProgram := slices.ContainsFunc(mounts, func(mount string) bool {
		fields := strings.Split(mount, ":")
		return len(fields) > 1 && path.Clean(fields[1]) == programDir
	})
	if program == "" || isCommandLine || !keepsProgram {
		return ""
	}
	return fmt.Sprintf("%s itself is in the volume at %s, so a new image renews only PHP and the system. "+
		"Update %[1]s in its own admin pages, or by its upgrade guide.", program, programDir)
}
