package disk

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
	"waypoint/internal/diskspace"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/docker"
	"waypoint/machine/incident"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// withFree returns the configuration for the test's own engine, on a disk of 10 GiB that always has so much free.
func withFree(t *testing.T, mebibytes uint64) Config {
	dir, err := dockerd.Dir()
	if err != nil {
		t.Skip(err)
	}
	dockerd.Need(t)
	data := filepath.Join(dir, "data")
	return Config{
		Engine: docker.Engine{Host: os.Getenv("DOCKER_HOST")},
		Dirs:   func() docker.Dirs { return docker.Dirs{Data: data, Layers: data} },
		Measure: func(path string) (diskspace.Usage, error) {
			usage, err := diskspace.Measure(path)
			usage.Size = 10 << 30
			usage.Free = mebibytes << 20
			return usage, err
		},
		KillBuilds: func(string) bool { return true },
		PausedFile: filepath.Join(dir, "paused.json"),
		Incidents:  incident.NewLog(hclog.NewNullLogger()),
		Logger:     hclog.NewNullLogger(),
	}
}

// runUntil runs a monitor until a condition holds.
func runUntil(t *testing.T, cfg Config, what string, done func() bool) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var running task.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = New(cfg).Run(ctx) })
	wait.For(t, time.Minute, what, done)
}

func startApp(t *testing.T, name, app string) {
	dockerd.Docker(t, "run", "--detach", "--network=none", "--name="+name, "--volume=/data",
		"--label="+projectLabel+"=shop", "--label="+appLabel+"="+app, "busybox", "sleep", "600")
	t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", "--volumes", name) })
}

func write(t *testing.T, container, file, mebibytes string) {
	dockerd.Docker(t, "exec", container, "dd", "if=/dev/zero", "of="+file, "bs=1M", "count="+mebibytes)
}

func sorted(lines string) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(lines)), " ")
}

func pausedNames(t *testing.T) string {
	return sorted(dockerd.Docker(t, "ps", "--filter=status=paused", "--format={{.Names}}"))
}

func TestGrowersArePausedUntilThereIsRoom(t *testing.T) {
	m := New(withFree(t, 100))
	for name, app := range map[string]string{"crashed": "web", "web": "web", "uploads": "uploads", "large": "large"} {
		startApp(t, name, app)
	}
	write(t, "large", "/data/old", "70")
	must.NoError(t, m.round(t.Context(), time.Now()))
	write(t, "large", "/data/file", "1")
	write(t, "uploads", "/data/file", "60")
	write(t, "crashed", "/file", "30")
	dockerd.Docker(t, "kill", "crashed")
	write(t, "web", "/file", "30")
	must.NoError(t, m.round(t.Context(), time.Now()))
	if got := pausedNames(t); got != "uploads web" || len(m.Incidents()) != 2 {
		t.Fatalf("%q are paused, with the incidents %v", got, m.Incidents())
	}
	if killed := m.cfg.Incidents.Recent(time.Now()); len(killed) > 0 {
		t.Errorf("builds were killed for the files of apps: %v", killed)
	}
	for _, i := range m.Incidents() {
		if i.GetAction() != machinepb.Incident_ACTION_PAUSED || i.GetUsed()>>20 != 60 {
			t.Errorf("the incident is %v", i)
		}
		must.NoError(t, os.Remove(i.GetGrowth().GetPath()+"/file"))
	}

	dockerd.Docker(t, "pause", "large")
	runUntil(t, withFree(t, 5000), "a new monitor resumes only the growers", func() bool { return pausedNames(t) == "large" })
}

func TestEachDiskHasOnlyItsOwnSources(t *testing.T) {
	cfg := withFree(t, 100)
	cfg.IsForLayers = true
	if dir := New(cfg).dir(); dir != "" {
		t.Errorf("a second monitor watches %s, although the engine has one disk", dir)
	}

	// The engine's own directory is a file system of its own.
	dirs := docker.Dirs{Data: cfg.Dirs().Data, Layers: t.TempDir()}
	cfg.Dirs = func() docker.Dirs { return dirs }
	startApp(t, "web", "web")
	for isForLayers, want := range map[bool]string{true: "app/", false: "volume/"} {
		cfg.IsForLayers = isForLayers
		engine, err := cfg.Engine.Connect()
		must.NoError(t, err)
		defer engine.Close()
		sources, err := New(cfg).measure(t.Context(), engine)
		must.NoError(t, err)
		if keys := slices.Collect(maps.Keys(sources)); len(keys) != 1 || !strings.HasPrefix(keys[0], want) {
			t.Errorf("the sources are %v, want only one that begins with %s", keys, want)
		}
	}
}

func TestBuildsAreKilledWhenOtherFilesGrow(t *testing.T) {
	m := New(withFree(t, 100))
	must.NoError(t, m.round(t.Context(), time.Now()))
	file := filepath.Join(m.dir(), "built")
	must.NoError(t, os.WriteFile(file, make([]byte, 60<<20), 0o600))
	defer os.Remove(file)
	must.NoError(t, m.round(t.Context(), time.Now()))
	if killed := m.cfg.Incidents.Recent(time.Now()); len(killed) != 1 || !killed[0].GetBuild() {
		t.Errorf("the incidents are %v", killed)
	}
}

func TestPruningRemovesOnlyCaches(t *testing.T) {
	mild := New(withFree(t, 1800))
	t.Setenv("DOCKER_BUILDKIT", "1")
	dir := t.TempDir()
	const recipe = "FROM busybox\nRUN --mount=type=cache,target=/cache echo x >>/cache/builds && cp /cache/builds /"
	must.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o600))
	untagged := dockerd.Docker(t, "build", "--quiet", "--network=none", dir)
	for _, name := range []string{"data", "waypoint-pack-idle", "waypoint-pack-busy"} {
		dockerd.Docker(t, "volume", "create", "--label="+packLabel+"="+name, name)
	}
	stopped := dockerd.Docker(t, "create", "--volume=waypoint-pack-busy:/cache", "busybox")
	hasCache := func() bool {
		return strings.Contains(dockerd.Docker(t, "system", "df", "--verbose"), "exec.cachemount")
	}
	volumes := func() string { return sorted(dockerd.Docker(t, "volume", "ls", "--quiet")) }

	must.NoError(t, mild.prune(t.Context()))
	if !hasCache() || !strings.Contains(volumes(), "idle") {
		t.Error("fresh caches were removed from a disk that is only filling up")
	}
	withoutLayers := withFree(t, 1200)
	dirs := docker.Dirs{Data: withoutLayers.Dirs().Data, Layers: dir}
	withoutLayers.Dirs = func() docker.Dirs { return dirs }
	must.NoError(t, New(withoutLayers).prune(t.Context()))
	if !hasCache() {
		t.Error("BuildKit has lost its cache for the sake of another disk")
	}
	dockerd.Docker(t, "volume", "create", "--label="+packLabel+"=idle", "waypoint-pack-idle")
	runUntil(t, withFree(t, 1200), "only the idle volume is gone", func() bool { return volumes() == "data waypoint-pack-busy" })
	if hasCache() {
		t.Error("BuildKit still has its cache")
	}
	dockerd.Docker(t, "run", "--rm", "--network=none", untagged, "cat", "/builds")
	dockerd.Docker(t, "rm", stopped)
}
