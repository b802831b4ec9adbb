package storage

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"

	"waypoint/runner/engine"
)

func TestADirectoryIsInTheVolumeOfItsOutermostWrittenDirectory(t *testing.T) {
	all := []projectBind{
		{path: "."}, {path: "data"}, {path: "data/db"}, {path: "site", readOnly: true}, {path: "site/uploads"},
		{path: "notes", isFile: true}, {path: "../other"},
	}
	for _, test := range []struct {
		path     string
		existing []string
		allowNew bool
		want     string
	}{
		{"data", nil, true, "data"},
		{"data/db", nil, true, "data"},
		{"database", nil, true, ""},
		{"site", nil, true, ""},
		{"site/uploads", nil, true, "site/uploads"},
		{".", nil, true, ""},
		{"../other", nil, true, ""},
		{"data/db", nil, false, ""},
		{"data/db", []string{"data"}, false, "data"},
		{"data/db", []string{"data/db"}, true, "data/db"},
		{"data/db", []string{"data", "data/db"}, true, "data/db"},
	} {
		hasVolume := func(dir string) bool { return slices.Contains(test.existing, dir) }
		if got := rootOf(projectBind{path: test.path}, all, hasVolume, test.allowNew); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestDifferentDirectoriesGetDifferentVolumes(t *testing.T) {
	if got := directoryVolume("data/db"); got != "dir-data-db" {
		t.Errorf("data/db gets the volume %s", got)
	}
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"a", "b", "/a", "-", ".", "_", " ", "ä", strings.Repeat("x", 30)}
	owners := map[string]string{}
	for range 5000 {
		dir := "d"
		for range random.IntN(6) {
			dir += parts[random.IntN(len(parts))]
		}
		name := directoryVolume(dir)
		if other, taken := owners[name]; (taken && other != dir) || name != engine.ObjectName(name) {
			t.Fatalf("%q gets the volume %q, which is invalid or also that of %q", dir, name, other)
		}
		owners[name] = dir
	}
}

func TestFilesBelongToTheUserOfTheApp(t *testing.T) {
	const passwd = "root:x:0:0::/root:/bin/sh\nnode:x:1000:1001::/home/node:/bin/sh\n"
	for user, want := range map[string]owner{
		"": {}, "node": {1000, 1001}, "1000": {1000, 1001}, "node:5": {1000, 5}, "33:34": {33, 34}, "unknown": {},
	} {
		if got := parseOwner(user, passwd); got != want {
			t.Errorf("%q is %v, want %v", user, got, want)
		}
	}
}

func TestOnlyWhatOneMachineHasTiesAnApp(t *testing.T) {
	copies := engine.WithCopies(mount.Mount{Type: mount.TypeVolume, Source: "data.ID"}, "ID", "/run/ID")
	plain := mount.Mount{Type: mount.TypeVolume, Source: "shop_cache"}
	for want, mounts := range map[string][]mount.Mount{
		"":                     {copies, {Type: mount.TypeTmpfs}, {Type: mount.TypeBind, Source: "/etc/localtime"}},
		"volume shop_cache":    {copies, plain},
		"directory /srv/media": {copies, {Type: mount.TypeBind, Source: "/srv/media", ReadOnly: true}},
	} {
		if got := tiedBy(mounts); got != want {
			t.Errorf("tied by %q, want %q", got, want)
		}
	}
	if got := tiedBy([]mount.Mount{plain}); got != "" {
		t.Errorf("an app without copies is tied by %q", got)
	}
}
