package storage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
)

func TestVolumesOfTwoImagesAreCompared(t *testing.T) {
	declare := func(paths string) map[string]struct{} {
		all := map[string]struct{}{}
		for path := range strings.FieldsSeq(paths) {
			all[path] = struct{}{}
		}
		return all
	}
	mounts := []mount.Mount{
		{Type: mount.TypeVolume, Target: "/srv/db/data"},
		{Type: mount.TypeBind, Target: "/media", ReadOnly: true},
		{Type: mount.TypeTmpfs, Target: "/cache"},
	}
	spec := Spec{Volumes: []string{"db:/srv/db/data", "other:/named/"}, ScratchPath: []string{"/scratch"}}
	for images, want := range map[[2]string]string{
		{"/srv/db/data", "/var/db"}:               "[/srv/db/data] [/var/db]",
		{"/srv/db/data", "/srv/db"}:               "[/srv/db/data] [/srv/db]",
		{"/srv/db", "/var/db"}:                    "[/srv/db] [/var/db]",
		{"/srv/db/data", "/srv/db/data/ /extra"}:  "[] [/extra]",
		{"/srv/db/data", "/named /scratch /tmp"}:  "[/srv/db/data] []",
		{"/media /cache /unmounted", "/var/else"}: "[] [/var/else]",
	} {
		before, after := declare(images[0]), declare(images[1])
		if got := fmt.Sprint(AbandonedVolumes(before, after, mounts), spec.NewVolumes(before, after)); got != want {
			t.Errorf("from %q to %q: got %s, want %s", images[0], images[1], got, want)
		}
	}
}
