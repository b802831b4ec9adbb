package storage

import (
	"slices"
	"testing"

	"waypoint/runner/plugin"
)

func TestWhichVolumesOfAnImageAreUnmounted(t *testing.T) {
	spec := Spec{Volumes: []string{"data:/data/", "all:/srv"}, Binds: []string{"/etc/app:/config:ro"}, ScratchPath: []string{"/cache"}}
	declared := map[string]struct{}{}
	for _, dir := range []string{"/data", "/data/db", "/config/", "/cache", "/srv/www", "relative", "/tmp", "/run/lock", "/tmpl"} {
		declared[dir] = struct{}{}
	}
	got, err := spec.unmounted(plugin.App{}, declared)
	if want := []string{"/data/db", "/relative", "/srv/www", "/tmpl"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
