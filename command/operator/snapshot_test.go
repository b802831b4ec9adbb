package operator_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/test/clitest"
	"waypoint/test/must"
	"waypoint/version"
)

// sampleSnapshot returns the archive of a small state.
func sampleSnapshot(t *testing.T) []byte {
	t.Helper()
	store := state.New()
	entry := store.Begin()
	tx := entry.Command()
	tx.SetCluster("01CLUSTER", "01EPOCH", 1)
	state.Put(tx, &clusterpb.Node{Id: "1", Name: "n1", Addr: "10.0.0.1:9701"})
	tx.Commit()
	entry.Commit(42, clitest.Now.Add(-time.Hour))
	var b bytes.Buffer
	must.NoError(t, archive.Write(&b, store.Snapshot(), 3, version.Build()))
	return b.Bytes()
}

// serveSnapshot makes the cluster send that archive without its last cut bytes.
func serveSnapshot(w *clitest.Fixture, cut int) {
	w.T.Helper()
	data := sampleSnapshot(w.T)
	w.Cluster.Streams["waypoint.cluster.Cluster/SaveSnapshot"] = func(stream grpc.ServerStream) error {
		return stream.SendMsg(&clusterpb.SaveSnapshotResponse{Data: data[:len(data)-cut]})
	}
}

func TestSnapshotIsSavedInspectedAndVerified(t *testing.T) {
	w := newTestEnv(t)
	serveSnapshot(w, 0)
	path := filepath.Join(w.Dir, "s")
	code, stdout, stderr := w.Run("operator", "snapshot", "save", "s")
	if code != 0 || !strings.HasPrefix(stdout, "Saved the state of cluster 01CLUSTER to "+path) || !strings.HasSuffix(stdout, "entry 42).\n") {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file is %v, %v", info, err)
	}
	stdout, _ = w.Succeeds("operator", "snapshot", "inspect", "s")
	for _, want := range []string{"01CLUSTER", "2026-03-01T11:00:00Z", "42 of term 3, epoch 01EPOCH", "n1 (10.0.0.1:9701)", version.Release} {
		if !strings.Contains(stdout, want) {
			t.Errorf("inspect lacks %q:\n%s", want, stdout)
		}
	}
	w.Prints("s can be restored: 0 projects, 0 tokens.\nUse -keyring to check that you have the root keyring for its secrets.\n", "operator", "snapshot", "verify", "s")
	w.WriteFile("ring", "{}")
	w.Fails(cli.ExitFailure, "root keyring", "operator", "snapshot", "verify", "-keyring=ring", "s")
}

func TestBrokenSnapshotDoesNotReplaceAGoodOne(t *testing.T) {
	w := newTestEnv(t)
	w.WriteFile("s", "good")
	serveSnapshot(w, 1)
	w.Fails(cli.ExitFailure, "damaged or incomplete", "operator", "snapshot", "save", "s")
	w.Cluster.Streams["waypoint.cluster.Cluster/SaveSnapshot"] = func(grpc.ServerStream) error {
		return errs.New(errs.Exhausted, "this node is busy")
	}
	w.Fails(cli.ExitFailure, "this node is busy", "operator", "snapshot", "save", "s")
	entries, err := os.ReadDir(w.Dir)
	if text, readErr := os.ReadFile(filepath.Join(w.Dir, "s")); readErr != nil || string(text) != "good" || err != nil || len(entries) != 1 {
		t.Errorf("the file has %q, %v; the folder %v, %v", text, readErr, entries, err)
	}
	w.Fails(cli.ExitFailure, "not a snapshot archive", "operator", "snapshot", "inspect", "s")
}

// receiveSnapshot makes the cluster answer with a plan, and returns the calls that it gets.
func receiveSnapshot(w *clitest.Fixture, changes ...*clusterpb.RestoreChange) (checks *[]bool) {
	checks = &[]bool{}
	want := sampleSnapshot(w.T)
	w.Cluster.Streams["waypoint.cluster.Cluster/RestoreSnapshot"] = func(stream grpc.ServerStream) error {
		var got []byte
		check := false
		for {
			part := &clusterpb.RestoreSnapshotRequest{}
			if err := stream.RecvMsg(part); err != nil {
				break
			}
			check = check || part.GetCheck()
			got = append(got, part.GetData()...)
		}
		if !bytes.Equal(got, want) {
			return errs.New(errs.Invalid, "another archive")
		}
		*checks = append(*checks, check)
		return stream.SendMsg(&clusterpb.RestoreSnapshotResponse{
			Archive: &clusterpb.Archive{Index: 42, Time: timestamppb.New(clitest.Now.Add(-time.Hour))},
			Index:   1305, Time: timestamppb.New(clitest.Now), Changes: changes,
		})
	}
	return checks
}

func TestRestoreShowsTheChangesAndAsks(t *testing.T) {
	w := newTestEnv(t)
	w.WriteFile("s", string(sampleSnapshot(t)))
	checks := receiveSnapshot(w,
		&clusterpb.RestoreChange{Action: "add", Kind: "project", Name: "shop", Detail: "builds: 3"},
		&clusterpb.RestoreChange{Action: "change", Kind: "variable", Name: "LOG_LEVEL", App: &apppb.Ref{}},
		&clusterpb.RestoreChange{Action: "delete", Kind: "variable", Name: "DEBUG", App: &apppb.Ref{Project: "blog", App: "web", Workspace: "prod"}},
	)
	const plan = `
Snapshot     2026-03-01T11:00:00Z (entry 42)
Cluster now  2026-03-01T12:00:00Z (entry 1305)

These objects go back to what they were in the snapshot. Everything else stays, and what runs keeps running.

ACTION  KIND      NAME       SCOPE             DETAIL
add     project   shop       -                 builds: 3
change  variable  LOG_LEVEL  all projects      -
delete  variable  DEBUG      blog/web in prod  -
`
	code, stdout, stderr := w.Run("operator", "snapshot", "restore", "s")
	if code != cli.ExitUsage || stdout != plan[1:] || !strings.Contains(stderr, "pass -auto-approve") || !slices.Equal(*checks, []bool{true}) {
		t.Fatalf("without an answer: exit code %d, calls %v\n%s%s", code, *checks, stdout, stderr)
	}
	w.Prints(plan+"\nRestored the configuration (3 changes).\n", "operator", "snapshot", "restore", "-yes", "s")
	if !slices.Equal(*checks, []bool{true, true, false}) {
		t.Errorf("the calls are %v", *checks)
	}
	stdout, _ = w.Succeeds("operator", "snapshot", "restore", "-yes", "-json", "s")
	if !strings.HasPrefix(stdout, "{") || !strings.Contains(stdout, `"action": "delete"`) {
		t.Errorf("as JSON:\n%s", stdout)
	}
}

func TestRestoreWithoutChangesDoesNotAsk(t *testing.T) {
	w := newTestEnv(t)
	w.WriteFile("s", string(sampleSnapshot(t)))
	receiveSnapshot(w)
	w.Prints("The configuration is the same as in the snapshot. There is nothing to restore.\n", "operator", "snapshot", "restore", "s")
	w.WriteFile("s", "bad")
	w.Fails(cli.ExitFailure, "not a snapshot archive", "operator", "snapshot", "restore", "s")
	w.Fails(cli.ExitFailure, "no such file", "operator", "snapshot", "restore", "nosuch")
	w.Cluster.Streams["waypoint.cluster.Cluster/RestoreSnapshot"] = func(grpc.ServerStream) error {
		return errs.New(errs.Invalid, "the snapshot is of another cluster")
	}
	w.WriteFile("s", string(sampleSnapshot(t)))
	w.Fails(cli.ExitFailure, "of another cluster", "operator", "snapshot", "restore", "s")
}
