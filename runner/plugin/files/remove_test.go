package files

import (
	"os"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/empty"

	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestTheArchivesOfAWorkspaceAreRemoved(t *testing.T) {
	dir := t.TempDir()
	own := plugin.App{Project: "shop", Name: "web", Workspace: "pr-1"}
	other := plugin.App{Project: "shop", Name: "web", Workspace: "default"}
	build := func(app plugin.App) string {
		tag, err := newName(&Body{}, app)
		must.NoError(t, err)
		work, err := newStore(dir, app).workDir()
		must.NoError(t, err)
		_, _, err = newStore(dir, app).add(work, tag, empty.Image)
		must.NoError(t, err)
		return tag.String()
	}
	left := build(own)
	build(other)
	removed, err := RemoveArchives(dir, own, func(_, name string) bool { return name == left })
	must.NoError(t, err)
	if _, err := os.Stat(string(newStore(dir, own))); err == nil || removed != 1 || len(newStore(dir, other).list()) != 1 {
		t.Errorf("removed %d archives; the workspace's directory: %v", removed, err)
	}
}
