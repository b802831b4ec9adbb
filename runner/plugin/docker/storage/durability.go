package storage

import (
	"path/filepath"
	"slices"
	"strings"

	"waypoint/runner/plugin"
)

// Durability returns the fields Data and ImageVolumes. It cannot know the volumes that the image declares.
func (s Spec) Durability(app plugin.App, projectDir string) plugin.Durability {
	var all []plugin.Data
	for i, text := range slices.Concat(s.Volumes, s.ExternalVolumes) {
		m, err := parseMount("volumes", text)
		if err != nil || m.ReadOnly {
			continue
		}
		data := plugin.Data{Name: m.Source, Target: m.Target}
		if i < len(s.Volumes) {
			data.Volume = m.Source
		}
		all = append(all, data)
	}
	for _, text := range s.Binds {
		m, err := parseMount("binds", text)
		if err != nil || m.ReadOnly || isSystemPath(m.Source) {
			continue
		}
		data := plugin.Data{Name: m.Source, Target: m.Target}
		if binds := projectBinds(app, projectDir, []string{text}); len(binds) > 0 {
			if binds[0].isFile {
				continue // It is a part of the project's sources.
			}
			if binds[0].canBeVolume() {
				data.Volume = directoryVolume(binds[0].path)
			}
		}
		all = append(all, data)
	}
	lasting := plugin.Durability{Data: all}
	isForData := func(dir string) bool { return strings.HasPrefix(dir, "/data") || strings.HasPrefix(dir, "/var/lib/") }
	if s.KeepImageVolumes && !slices.ContainsFunc(s.ScratchPath, isForData) {
		lasting.ImageVolumes = notInName.ReplaceAllString(app.Name+"/", "-")
	}
	return lasting
}

// isSystemPath reports whether a path is in a directory in which each machine has its own settings, devices or sockets.
func isSystemPath(path string) bool {
	isInside := func(dir string) bool { return strings.HasPrefix(filepath.ToSlash(path)+"/", dir+"/") }
	return slices.ContainsFunc([]string{"/dev", "/etc", "/proc", "/run", "/sys", "/var/run"}, isInside)
}
