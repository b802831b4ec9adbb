package cluster

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/cluster"
	"waypoint/cluster/datadir"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/version"
)

// recover recovers the cluster from the node in dir and returns the state with which that node
// would start.
func (g *group) recover(dir string) *state.Store {
	g.t.Helper()
	store := state.New()
	r, err := cluster.OpenRecovery(g.t.Context(), cluster.Config{
		DataDir: dir, Build: version.Build(), Logger: hclog.NewNullLogger(), Store: store, FSM: fsm.New(store, hclog.NewNullLogger()),
	})
	g.check(err)
	g.check(r.Commit())
	g.check(r.Close())
	return store
}

// copyFile copies a file or a folder in place of another one.
func (g *group) copyFile(from, to string) {
	g.t.Helper()
	if out, err := exec.Command("sh", "-c", `rm -rf "$2" && cp -a "$1" "$2"`, "sh", from, to).CombinedOutput(); err != nil {
		g.t.Fatalf("copy %s: %v: %s", from, err, out)
	}
}

// TestInterruptedRecoveryIsDoneByTheNext leaves the files of a node as a recovery does that is
// killed after each of its steps.
func TestInterruptedRecoveryIsDoneByTheNext(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g.apply("kept", g.Addrs()...)
	_ = g.Nodes[1].Stop()
	_ = g.Nodes[0].Stop() // there is no quorum, so it may not leave in order
	before, after := g.Nodes[0].DataDir, filepath.Join(g.Dir, "recovered")
	g.copyFile(before, after)
	g.recover(after)
	recovered, _, err := datadir.Peek(after)
	g.check(err)

	// These files change, in this order.
	steps := []string{"pending.json", "raft/wal", "raft/raft.db", "addresses.json", "node.key", "node.crt", "node.json"}
	for i, last := range steps {
		dir := filepath.Join(g.Dir, "after "+filepath.Base(last))
		g.copyFile(before, dir)
		for _, name := range steps[1 : i+1] {
			g.copyFile(filepath.Join(after, name), filepath.Join(dir, name))
		}
		d, err := datadir.Open(dir)
		g.check(err)
		g.check(d.BeginRecovery(recovered.Node.NodeID))
		if _, err := d.Load(); !errs.Is(err, errs.Conflict) {
			t.Errorf("after %s: the node starts: %v", last, err)
		}
		g.check(d.Close())

		tx := g.recover(dir).Read()
		node, _, err := datadir.Peek(dir)
		g.check(err)
		if tx.Project("kept") == nil || len(tx.Nodes()) != 1 || tx.Node(node.Node.NodeID) == nil {
			t.Errorf("after %s: the next recovery leaves the nodes %v", last, tx.Nodes())
		}
		g.Nodes[0].DataDir = dir
	}
	g.restart(0)
	if got := g.projects(g.Nodes[0].Info().Addr); len(got) != 1 {
		t.Errorf("the projects are %q", got)
	}
}
