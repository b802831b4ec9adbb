package census

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// Volume is a mounted directory.
type Volume struct {
	Path string
	Root string // its path in its file system, which is the same in each container
}

// Volumes returns the writable mounts of this process that keep data.
func Volumes() ([]Volume, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	return volumesIn(string(table)), nil
}

// volumesIn is Volumes for a table in the format of proc_pid_mountinfo(5).
func volumesIn(table string) (volumes []Volume) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < 6 {
			continue
		}
		root, path, options := fields[3], fields[4], fields[5]
		isScratch := root == "/" && strings.Contains(line, " - tmpfs ") // A volume is only a part of its file system.
		top, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
		isSystem := slices.Contains([]string{"", "dev", "proc", "run", "sys", "tmp"}, top)
		if !isSystem && !isScratch && strings.HasPrefix(options, "rw") {
			if root == "/" { // Whole file systems differ only in their mount points.
				root = path
			}
			volumes = append(volumes, Volume{Path: unescape.Replace(path), Root: unescape.Replace(root)})
		}
	}
	return volumes
}
