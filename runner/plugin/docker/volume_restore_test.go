package docker_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"waypoint/runner/plugin"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// openVolume opens a new volume with one file.
func openVolume(t *testing.T, name string) *dockervolume.Volume {
	dockerd.Need(t)
	dockerd.Docker(t, "run", "--rm", "--volume="+name+":/data", "busybox", "sh", "-c", "echo old >/data/file")
	t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", name) })
	v, err := dockervolume.Open(t.Context(), plugin.App{Project: "shop", Workspace: "default"}, name, io.Discard)
	must.NoError(t, err)
	t.Cleanup(v.Close)
	return v
}

func TestFailedReplacementIsUndone(t *testing.T) {
	v := openVolume(t, "undone")
	empty, err := v.Scratch(t.Context(), "busybox") // so there is nothing to copy
	must.NoError(t, err)
	defer empty.Close(t.Context())
	_, err = v.Replace(t.Context(), dockervolume.Replacement{From: empty, Image: "busybox", Before: "undone-before", Done: func() error { return errors.New("done") }})
	if err == nil || !strings.Contains(err.Error(), "is as it was") {
		t.Errorf("got %v", err)
	}
	if got := dockerd.Docker(t, "run", "--rm", "--volume=undone:/data", "busybox", "cat", "/data/file"); got != "old" {
		t.Errorf("the file has %q", got)
	}
}

// writerFunc calls a function for each write.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestToolboxHidesSecretsAndEndsWithItsJob(t *testing.T) {
	toolbox, err := openVolume(t, "boxed").Scratch(t.Context(), "busybox")
	must.NoError(t, err)
	id := dockerd.Docker(t, "ps", "--quiet", "--filter=label=waypoint.toolbox=boxed")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = toolbox.Run(ctx, []string{"sh", "-c", "echo $SECRET; exec sleep 600"}, []string{"SECRET=hush"}, writerFunc(cancel), io.Discard)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if strings.Contains(dockerd.Docker(t, "inspect", id), "hush") {
		t.Error("docker inspect shows the secret")
	}
	toolbox.Close(ctx)
	if left := dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=id="+id); left != "" {
		t.Error("the container is still there")
	}
}
