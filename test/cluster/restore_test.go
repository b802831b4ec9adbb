package cluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/agent"
	"waypoint/agent/archiver"
	"waypoint/api/clusterpb"
	"waypoint/errs"
)

// save writes a snapshot archive from the i-th node.
func (g *group) save(i int, path string) {
	g.t.Helper()
	stream, err := clusterpb.NewClusterClient(g.dial(i, g.Token).Conn()).SaveSnapshot(g.context(time.Minute), &clusterpb.SaveSnapshotRequest{})
	g.check(err)
	file, err := os.Create(path)
	g.check(err)
	defer file.Close()
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return
		}
		g.check(err)
		_, err = file.Write(part.GetData())
		g.check(err)
	}
}

func TestNewNodeContinuesAnArchivedCluster(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	old := g.Nodes[0]
	g.apply("kept", old.Info().Addr)
	saved := filepath.Join(g.Dir, "saved")
	g.save(0, saved)
	g.apply("newer", old.Info().Addr)

	dir := old.DataDir
	old.DataDir = filepath.Join(g.Dir, "restored")
	g.Config.Restore, g.Config.Keyring = saved, filepath.Join(dir, "root.keyring")
	if err := g.Restart(t.Context(), 0, "", ""); !errs.Is(err, errs.Conflict) {
		t.Fatalf("a cluster that works can be replaced: %v", err)
	}
	g.check(old.Stop())
	foreign := startGroup(t, 1)
	g.Config.Keyring = filepath.Join(foreign.Nodes[0].DataDir, "root.keyring")
	if err := g.Restart(t.Context(), 0, "", ""); !errs.Is(err, errs.Invalid) {
		t.Fatalf("the keyring of another cluster: %v", err)
	}
	g.Config.Keyring = filepath.Join(dir, "root.keyring")
	g.check(g.Restart(t.Context(), 0, "", ""))
	g.check(g.Nodes[0].AwaitReady(t.Context()))
	addr := g.Nodes[0].Info().Addr
	if got := g.projects(addr); len(got) != 1 || got[0] != "kept" {
		t.Errorf("the projects are %q", got)
	}
	g.Config.Restore, g.Config.Keyring = "", ""
	g.check(g.Nodes[0].Stop())
	g.restart(0)
	g.apply("after", g.Nodes[0].Info().Addr)
}

func TestEachNodeSavesArchives(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g := startConfigured(t, 2, agent.Config{Archives: archiver.Settings{Dir: dir, Every: time.Hour, Keep: 1, Command: "test -s $WAYPOINT_ARCHIVE"}})
	client := clusterpb.NewClusterClient(g.dial(0, g.Token).Conn())
	eventually(t, "the archives of both nodes", func() bool {
		reply, err := client.Members(g.context(time.Minute), &clusterpb.MembersRequest{Status: true})
		g.check(err)
		for _, m := range reply.GetMembers() {
			if problem := m.GetArchives().GetError(); problem != "" {
				t.Fatalf("%s: %s", m.GetNode().GetName(), problem)
			}
			if m.GetArchives().GetCompletedAt() == nil {
				return false
			}
		}
		return true
	})
	for _, n := range g.Nodes {
		saved, err := filepath.Glob(filepath.Join(dir, "waypoint-"+n.Info().ClusterID+"-*-"+n.Name+".snapshot"))
		if err != nil || len(saved) != 1 {
			t.Errorf("%s has saved %q, %v", n.Name, saved, err)
		}
	}
}
