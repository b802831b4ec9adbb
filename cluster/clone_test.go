package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestOnlyOneCopyOfANodeRuns(t *testing.T) {
	t.Parallel()
	all := three(t)
	original := all[2]
	must.NoError(t, original.stop())
	copied := config(t, original.cfg.Name)
	must.NoError(t, os.CopyFS(copied.DataDir, os.DirFS(original.cfg.DataDir)))
	must.NoError(t, filepath.WalkDir(copied.DataDir, func(path string, _ os.DirEntry, _ error) error { return os.Chmod(path, 0o700) }))

	// On busy cores, the other process may not answer in time. Opening a node changes nothing in the cluster.
	wantRefused := func(cfg Config, other *member) {
		wait.For(t, patience, "the second copy to be refused", func() bool {
			cfg.Store = state.New()
			cfg.FSM = fsm.New(cfg.Store, cfg.Logger)
			c, err := Open(t.Context(), cfg)
			if err == nil {
				must.NoError(t, c.Close())
			}
			return errs.Is(err, errs.Conflict) && strings.Contains(err.Error(), other.Self.GetAddr())
		})
	}

	t.Log("The copy finds the original where their directory has last run.")
	original = original.atHome().ready()
	wantRefused(copied, original)

	t.Log("While the original is down, the copy is the node. The original then hears of it from the others.")
	must.NoError(t, original.stop())
	wantRefused(original.cfg, run(t, copied).ready())
}
