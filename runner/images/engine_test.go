package images

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// TestDockerEnginePushesAndPulls pushes an image to the registry of one machine, and pulls it from that of another
// one, which gets it from the first.
func TestDockerEnginePushesAndPulls(t *testing.T) {
	dockerd.Need(t)
	c := newNodes(t, 2)
	from := c.start(0, "")
	pushed := from.Addr() + "/team/app:1"
	archive := filepath.Join(t.TempDir(), "image.tar") // a layer of its own, which ends with the image
	container := strings.TrimSpace(dockerd.Docker(t, "create", "busybox", "true"))
	dockerd.Docker(t, "export", "--output="+archive, container)
	dockerd.Docker(t, "rm", container)
	dockerd.Docker(t, "import", archive, pushed)
	dockerd.Docker(t, "push", pushed)
	dockerd.Docker(t, "push", pushed) // what exists
	_, digest, _ := strings.Cut(dockerd.Docker(t, "inspect", "--format={{index .RepoDigests 0}}", pushed), "@")
	dockerd.Docker(t, "rmi", pushed)

	to := c.start(1, "")
	pulled := to.Addr() + "/team/app@" + strings.TrimSpace(digest)
	dockerd.Docker(t, "pull", pulled)
	if out := dockerd.Docker(t, "run", "--rm", "--network=none", pulled, "echo", "it runs"); strings.TrimSpace(out) != "it runs" {
		t.Errorf("the container printed %q", out)
	}
	wait.For(t, patience, "all blobs on the second machine", func() bool { return to.blobs() == from.blobs() })

	to.cfg.Engine = engine.Images{}
	var idle map[string]bool
	for i, used := range []bool{false, true, false, false} { // it goes when it is found unused twice in a row
		var err error
		idle, err = to.pruneEngine(t.Context(), map[string]bool{strings.TrimSpace(digest): used}, idle)
		must.NoError(t, err)
		list := dockerd.Docker(t, "images", "--digests", "--format={{.Repository}}@{{.Digest}}")
		if gone := !strings.Contains(list, pulled); gone != (i == 3) {
			t.Errorf("after pass %d the engine has\n%s", i+1, list)
		}
	}
}
