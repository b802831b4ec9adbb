package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/files"
	"waypoint/runner/plugin/registry"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// TestPushedImageIsPulled pushes an image, which adds the entrypoint, removes it from the engine and
// deploys it to a stand-in for containerd's image store.
func TestPushedImageIsPulled(t *testing.T) {
	b := newFixture(t)
	repository, _ := newRegistry(b)
	built := b.build("FROM busybox\nCMD echo hello; exit 7\n", nil)
	pushed, err := registry.Push{Engine: engine.Images{}}.Push(t.Context(), &plugin.PushRequest{
		App: b.app, Artifact: built, Entrypoint: func(string, string) (string, error) { return binary, nil }, Output: &b.output,
		Body: body[registry.PushBody](func(p *registry.PushBody) { p.Image = repository }),
	})
	must.NoError(t, err)
	dockerd.Docker(t, "rmi", built.Image.Name)
	imitateContainerd(b)
	d, _ := b.deploy(b.request(pushed, func(body *Body) { body.Restart = "never" }))
	if s := b.await(d, 1, "failed", failed)[0]; !strings.Contains(s.Reason, "exit code 7") || !strings.Contains(s.Output, "hello\n") {
		t.Errorf("status is %+v", s)
	}
	b.destroy(d)
	if left := dockerd.Docker(t, "images", "--quiet", "--filter=label=waypoint.build="+b.app.Project+"/web/default"); left != "" {
		t.Errorf("the pulled image %s is left", left)
	}
}

// TestFilesAreLoaded deploys an image that was built without the engine.
func TestFilesAreLoaded(t *testing.T) {
	b := newFixture(t)
	busybox, err := os.ReadFile("/bin/busybox")
	if err == nil {
		err = os.WriteFile(filepath.Join(b.app.Dir, "sh"), busybox, 0o700)
	}
	must.NoError(t, err)
	made, err := files.Builder{StateDir: t.TempDir()}.Build(t.Context(), &plugin.BuildRequest{
		App: b.app, Output: &b.output,
		Body: body[files.Body](func(f *files.Body) { f.Path, f.Command = "sh", []string{"/app/sh", "-c", "echo hello; exit 7"} }),
	})
	must.NoError(t, err)
	d, _ := b.deploy(b.request(made, func(body *Body) { body.Restart = "never" }))
	if s := b.await(d, 1, "failed", failed)[0]; !strings.Contains(s.Reason, "exit code 7") || !strings.Contains(s.Output, "hello\n") {
		t.Errorf("status is %+v", s)
	}
}
