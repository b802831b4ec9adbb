package runner

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

// The names are those in the release archives: see scripts/release.
func TestEntrypointIsFoundForEachArchitecture(t *testing.T) {
	dir := t.TempDir()
	config := Config{EntrypointBinary: filepath.Join(dir, "waypoint-entrypoint")}
	other := map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH]
	for name, platform := range map[string][2]string{
		"waypoint-entrypoint":                {runtime.GOOS, runtime.GOARCH},
		"waypoint-entrypoint-linux-" + other: {"linux", other},
	} {
		if path, err := config.findEntrypoint(platform[0], platform[1]); !errs.Is(err, errs.Invalid) {
			t.Errorf("%v: found %s (%v) although there is none", platform, path, err)
		}
		want := filepath.Join(dir, name)
		must.NoError(t, os.WriteFile(want, nil, 0o700))
		if path, err := config.findEntrypoint(platform[0], platform[1]); err != nil || path != want {
			t.Errorf("%v: found %s (%v), want %s", platform, path, err, want)
		}
	}
}

func TestTheSupervisorIsFoundBesideTheEntrypoint(t *testing.T) {
	dir := t.TempDir()
	config := Config{EntrypointBinary: filepath.Join(dir, "waypoint-entrypoint")}
	if path, err := config.findSupervisor("linux", "s390x"); err == nil {
		t.Errorf("found %s in an empty directory", path)
	}
	for name, platform := range map[string][2]string{
		"waypoint-member":             {runtime.GOOS, runtime.GOARCH},
		"waypoint-member-linux-s390x": {"linux", "s390x"},
	} {
		want := filepath.Join(dir, name)
		if err := os.WriteFile(want, nil, 0o700); err != nil {
			t.Fatal(err)
		}
		if got, err := config.findSupervisor(platform[0], platform[1]); got != want {
			t.Errorf("%s: got %q, %v; want %q", platform, got, err, want)
		}
	}
}
