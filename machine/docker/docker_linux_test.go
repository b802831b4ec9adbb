package docker

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

func needEngine(t *testing.T) Engine {
	dockerd.Need(t)
	return Engine{Host: os.Getenv("DOCKER_HOST")}
}

func TestOnlyTheUsersOfAVolumeAreStopped(t *testing.T) {
	e := needEngine(t)
	v := &copiespb.Volume{Id: "ID", Project: "shop", Name: "uploads"}
	start := func(source string) string {
		id := dockerd.Docker(t, "run", "--detach", "--network=none", "--volume="+source+":/data", "busybox", "sleep", "600")
		t.Cleanup(func() {
			dockerd.Docker(t, "rm", "--force", id)
			dockerd.Docker(t, "volume", "rm", source)
		})
		return id
	}
	runsAfterward := map[string]string{start(v.Source()): "false", start(v.Source() + ".sub"): "false", start("other"): "true"}
	must.NoError(t, e.StopUsers(t.Context(), v, time.Second))
	for id, want := range runsAfterward {
		if got := dockerd.Docker(t, "inspect", "--format={{.State.Running}}", id); got != want {
			t.Errorf("a container's Running is %s, want %s", got, want)
		}
	}
}

func TestAFillReadsOnlyAPlainVolumeOfItsProject(t *testing.T) {
	e := needEngine(t)
	create := func(name string, options ...string) {
		dockerd.Docker(t, append([]string{"volume", "create", name}, options...)...)
		t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", name) })
	}
	create("own", "--label="+projectLabel+"=shop")
	create("foreign", "--label="+projectLabel+"=blog")
	create("bound", "--opt=type=none", "--opt=o=bind", "--opt=device="+t.TempDir())
	files := dockerd.Docker(t, "volume", "inspect", "--format={{.Mountpoint}}", "own")
	must.NoError(t, os.WriteFile(filepath.Join(files, "picture"), []byte("data"), 0o600))
	dir := t.TempDir()
	fill := func(source string) error {
		return e.Fill(t.Context(), &copiespb.Volume{Project: "shop", Fill: &copiespb.Fill{Source: source}}, dir)
	}

	must.NoError(t, fill("own"))
	if err := fill("foreign"); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("the volume of another project: %v", err)
	}
	create("neighbor", "--label="+projectLabel+"=shop", "--label="+workspaceLabel+"=other")
	if err := fill("neighbor"); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("the volume of another workspace: %v", err)
	}
	if err := fill("bound"); !errs.Is(err, errs.Invalid) {
		t.Errorf("a volume with options: %v", err)
	}
	if fill("missing") == nil || dockerd.Docker(t, "volume", "ls", "--quiet", "--filter=name=missing") != "" {
		t.Error("a missing volume was read or created")
	}
	if data, err := os.ReadFile(filepath.Join(dir, "picture")); string(data) != "data" {
		t.Errorf("the file has %q: %v", data, err)
	}
}
