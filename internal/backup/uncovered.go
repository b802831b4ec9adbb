package backup

import (
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
)

// Uncovered returns the directories and external volumes in which a deployment may keep data that no backup has.
func Uncovered(storage *deploymentpb.Storage) []string {
	isHarmless := func(item string) bool {
		isOfProject := func(v *deploymentpb.Volume) bool {
			return item == "volume "+v.GetName() || item == "volume "+v.GetSource()
		}
		// These directories are for devices and sockets, and keep no data.
		isInside := func(dir string) bool { return strings.HasPrefix(item+"/", "directory "+dir+"/") }
		return slices.ContainsFunc(storage.GetVolumes(), isOfProject) ||
			slices.ContainsFunc([]string{"/dev", "/proc", "/run", "/sys", "/var/run"}, isInside)
	}
	return slices.DeleteFunc(slices.Clone(storage.GetShared()), isHarmless)
}
