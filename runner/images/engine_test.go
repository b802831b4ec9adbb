package images

import (
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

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
	var history engineHistory
	for i, used := range []bool{false, true, false, false} { // it goes when it is found unused twice in a row
		must.NoError(t, to.pruneEngine(t.Context(), usage{digests: map[string]bool{strings.TrimSpace(digest): used}}, &history))
		list := dockerd.Docker(t, "images", "--digests", "--format={{.Repository}}@{{.Digest}}")
		if gone := !strings.Contains(list, pulled); gone != (i == 3) {
			t.Errorf("after pass %d the engine has\n%s", i+1, list)
		}
	}
}

// The engine of a job has the build from the tag's registry, and no container of it: instances run a copy.
func TestBuildsThatUpdatesHavePulledAreRemoved(t *testing.T) {
	dockerd.Need(t)
	outside := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(outside.Close)
	source := strings.TrimSpace(dockerd.Docker(t, "create", "busybox", "true"))
	defer dockerd.Docker(t, "rm", source)
	pull := func(repository, build string) (name, digest string) {
		repository = outside.Listener.Addr().String() + "/" + repository
		dockerd.Docker(t, "commit", "--message="+build, source, repository)
		dockerd.Docker(t, "push", repository)
		name = strings.TrimSpace(dockerd.Docker(t, "inspect", "--format={{index .RepoDigests 0}}", repository))
		dockerd.Docker(t, "rmi", repository)
		dockerd.Docker(t, "pull", name)
		_, digest, _ = strings.Cut(name, "@")
		return name, digest
	}
	old, _ := pull("web", "old")
	serving, digest := pull("web", "serving")
	foreign, _ := pull("tool", "foreign")
	defer dockerd.Docker(t, "rmi", foreign)

	m := newNodes(t, 1).start(0, "")
	m.cfg.Engine = engine.Images{}
	var history engineHistory
	pruneTwice := func(needed usage, want ...string) {
		t.Helper()
		for range 2 {
			must.NoError(t, m.pruneEngine(t.Context(), needed, &history))
		}
		list := dockerd.Docker(t, "images", "--digests", "--format={{.Repository}}@{{.Digest}}")
		for _, name := range []string{old, serving, foreign} {
			if strings.Contains(list, name) != slices.Contains(want, name) {
				t.Fatalf("the engine has\n%s\nwant %v", list, want)
			}
		}
	}
	pruneTwice(usage{sources: []string{outside.Listener.Addr().String() + "/web:latest@" + digest}}, serving, foreign)
	pruneTwice(usage{}, foreign) // The app has been destroyed.
}
