package runner

import (
	"os"
	"path/filepath"
	"testing"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestAConfinedJobLoadsOnlyTheArchivesOfBuilders(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	images, err := stateDir("images")
	must.NoError(t, err)
	must.NoError(t, os.MkdirAll(images, 0o700))
	outside := t.TempDir()
	must.NoError(t, os.Symlink(outside, filepath.Join(images, "link")))
	confined := plugin.App{Project: "shop", Forbidden: []string{allowance.RunnerUser}}
	for path, isRefused := range map[string]bool{
		images + "/web.tar":         false,
		outside + "/web.tar":        true,
		images + "/link/web.tar":    true,
		images + "/link/../web.tar": true,
	} {
		artifact := &plugin.Artifact{Values: map[string]string{"archive": path}}
		if err := checkArchive(confined, artifact); errs.Is(err, errs.PermissionDenied) != isRefused {
			t.Errorf("%s: %v", path, err)
		}
		must.NoError(t, checkArchive(plugin.App{Project: "shop"}, artifact))
	}
}
