package released

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/versionpb"
	"waypoint/cluster"
	"waypoint/cluster/datadir"
	"waypoint/cluster/raftstore"
	"waypoint/protocol"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

// probationProject has a worker with a variable, because this release stores more about both than the last.
const probationProject = `project = "later"
variable "word" { default = "none" }
app "worker" {
  build {
    use "noop" {}
  }
  deploy {
    use "local" { command = ["sleep", "600"] }
  }
  config {
    env = { WORD = var.word }
  }
  url { enabled = false }
  health { min_ready = "1s" }
  schedule "report" {
    cron    = "0 3 29 2 *"
    command = ["true"]
  }
}
`

// TestTheLastReleaseReadsWhatAProbationWrites lets this build work with the last release's data directory. The simulation
// has a test of that name for machines, volumes and backups.
func TestTheLastReleaseReadsWhatAProbationWrites(t *testing.T) {
	t.Parallel()
	ctx, c := newCluster(t)
	last := version.Build().GetPrevious()
	startStored(t, ctx, c, filepath.Join("testdata", last, "data-wal.tar.gz"))
	node, dir := c.Nodes[0], filepath.Join(c.Dir, "n1")
	prints := func(code int, want string, args ...string) {
		t.Helper()
		harness.Prints(t, c.Command(ctx, args...), code, want)
	}

	workOnProbation(t, ctx, c)
	prints(0, "stays on probation", "operator", "upgrade", "hold")
	prints(1, protocol.FinalizeCommand, "up", "-pull")
	prints(0, "", "operator", "snapshot", "save", "probation.snapshot")
	must.NoError(t, node.Terminate(ctx))

	reader := LastReader(t, root)
	checkLog(t, reader, filepath.Join(dir, "raft"))
	checkArchive(t, reader, filepath.Join(c.Dir, "probation.snapshot"))
	if mark := markOf(t, dir); protocol.CompareReleases(mark, last) != 0 {
		t.Errorf("the data directory is marked with release %q, want %s", mark, last)
	}

	must.NoError(t, node.Start(ctx))
	prints(0, "an admin holds it", "operator", "upgrade", "check")
	prints(0, "is finalized", "operator", "upgrade", "finalize", "-auto-approve")
	prints(0, "nothing to finalize", "operator", "upgrade", "finalize")
	prints(1, "no release is on probation", "operator", "upgrade", "hold")
	if mark := markOf(t, dir); mark != version.Release {
		t.Errorf("after the finalizing, the data directory is marked with release %q, want %s", mark, version.Release)
	}
}

// A cluster that is restored from the last release's snapshot is new too.
func TestANewClusterHasNoProbation(t *testing.T) {
	t.Parallel()
	ctx, c := newCluster(t)
	startStored(t, ctx, c, filepath.Join("testdata", version.Build().GetPrevious(), "data-wal.tar.gz"))
	node := c.Nodes[0]
	must.NoError(t, errors.Join(node.Terminate(ctx), os.RemoveAll(filepath.Join(c.Dir, "n1"))))

	must.NoError(t, node.Restore(ctx, filepath.Join(c.Dir, "waypoint.snapshot"), filepath.Join(c.Dir, "root.keyring")))
	must.NoError(t, harness.Until(ctx, time.Minute, func() error {
		var reply clusterpb.MembersResponse
		err := c.Query(ctx, &reply, "operator", "members")
		if err == nil && reply.GetActiveNodeVersion() != protocol.Current().GetNode().GetCurrent() {
			err = errors.New("the restored cluster has the node protocol of its snapshot, want that of this release")
		}
		return err
	}))
}

func TestWhatTheLastReleaseWouldMisreadIsFound(t *testing.T) {
	reader := LastReader(t, root)
	submit := func(spec *jobpb.Spec) proto.Message {
		return &commandpb.Command{Kind: &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Spec: spec}}}
	}

	for want, m := range map[string]proto.Message{
		"":                        submit(&jobpb.Spec{Project: "shop", LastBackup: true}),
		"waypoint.job.Spec.pull":  submit(&jobpb.Spec{Pull: true}),
		"Command.machine_health":  &commandpb.Command{Kind: &commandpb.Command_MachineHealth{MachineHealth: &commandpb.MachineHealth{}}},
		"ACTION_FINALIZE_UPGRADE": &deploymentpb.Advice{Actions: []deploymentpb.Advice_Action{deploymentpb.Advice_ACTION_FINALIZE_UPGRADE}},
	} {
		if err := reader.Check(m); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%v: got %v, want %q", m, err, want)
		}
	}
}

// workOnProbation does what users do on an ordinary day, and checks that the status shows the probation.
func workOnProbation(t *testing.T, ctx context.Context, c *harness.Cluster) {
	t.Helper()
	must.NoError(t, os.WriteFile(filepath.Join(c.Dir, "waypoint.hcl"), []byte(probationProject), 0o600))
	for _, command := range []string{
		"up -var=word=first", "config set COLOR=red", "schedule run report", "up -force -var=word=second", "rollback",
		"token create -subject=bob -project=later", "destroy -auto-approve",
	} {
		if out, err := c.Run(ctx, strings.Fields(command)...); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	}
	// A job that fails has advice.
	harness.Prints(t, c.Command(ctx, "deploy", "-app=worker", "-workspace=unbuilt"), 1, "")

	var status deploymentpb.StatusResponse
	must.NoError(t, c.Query(ctx, &status, "status", "-project=later"))
	isNotice := func(p *deploymentpb.Problem) bool { return p.GetKind() == "upgrade-on-probation" }
	if !slices.ContainsFunc(status.GetProblems(), isNotice) {
		t.Errorf("the status has the problems %v, want one about the probation", status.GetProblems())
	}
}

// checkLog checks each command in the log of a stopped server.
func checkLog(t *testing.T, reader Reader, dir string) {
	t.Helper()
	guard := raftstore.NewGuard(time.Minute, func(error) {}) // The write that fails returns the same error.
	stores, err := raftstore.Open(dir, raftstore.Options{Guard: guard, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	defer func() { must.NoError(t, stores.Close()) }()
	first, firstErr := stores.Log.FirstIndex()
	last, lastErr := stores.Log.LastIndex()
	must.NoError(t, errors.Join(firstErr, lastErr))

	for index := first; index <= last; index++ {
		var stored raft.Log
		must.NoError(t, stores.Log.GetLog(index, &stored))
		if stored.Type != raft.LogCommand {
			continue
		}

		var entry commandpb.Entry
		must.NoError(t, proto.Unmarshal(stored.Data, &entry))
		if err := reader.Check(&entry); err != nil {
			t.Errorf("entry %d of the log: %v", index, err)
		}
	}
}

// checkArchive loads a snapshot with the checks of the last release, and checks each row.
func checkArchive(t *testing.T, reader Reader, path string) {
	t.Helper()
	table := version.Releases()
	row := table[len(table)-2]
	archived, err := cluster.LoadArchive(path, "", &versionpb.Build{Release: row.Name + ".0", Ranges: row.Ranges()})
	must.NoError(t, err)
	defer archived.Close()

	for row := range archived.Store.Read().Rows() {
		if err := reader.Check(row); err != nil {
			t.Errorf("a row of the snapshot: %v", err)
		}
	}
}

// markOf returns the release with which a data directory is marked.
func markOf(t *testing.T, dir string) string {
	t.Helper()
	var node datadir.Node
	must.NoError(t, json.Unmarshal([]byte(read(t, dir, "node.json")), &node))
	return node.Release
}
