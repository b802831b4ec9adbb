package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/errs"
	"waypoint/fsm/state/archive"
	"waypoint/internal/seal"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/version"
)

// archived returns an archive of the fixture's state.
func archived(t *testing.T, f *rpctest.Fixture) []byte {
	t.Helper()
	var b bytes.Buffer
	must.NoError(t, archive.Write(&b, f.Store.Snapshot(), 1, version.Build()))
	return b.Bytes()
}

func restore(ctx context.Context, client clusterpb.ClusterClient, data []byte, check bool) (*clusterpb.RestoreSnapshotResponse, error) {
	stream, err := client.RestoreSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(data, 1000) {
		if err := stream.Send(&clusterpb.RestoreSnapshotRequest{Data: part, Check: check}); err != nil {
			break // the answer says why
		}
		check = false // only the first one counts
	}
	reply, err := stream.CloseAndRecv()
	return reply, errs.FromStatus(err)
}

func project(name string) *commandpb.Command_ProjectApply {
	return &commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: name}}
}

func TestSnapshotIsRestored(t *testing.T) {
	c, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	f.Do(project("shop"))
	data := archived(t, f)
	f.Do(&commandpb.Command_ProjectDestroy{ProjectDestroy: &commandpb.ProjectDestroy{Name: "shop"}})
	for _, check := range []bool{true, false} {
		reply, err := restore(t.Context(), client, data, check)
		if err != nil || len(reply.GetChanges()) != 1 || reply.GetChanges()[0].GetName() != "shop" || reply.GetIndex() <= reply.GetArchive().GetIndex() {
			t.Fatalf("check %v: %v, %v", check, reply, err)
		}
		if there := f.Store.Read().Project("shop") != nil; there == check {
			t.Errorf("check %v: the project is there: %v", check, there)
		}
	}
	if left, err := os.ReadDir(c.dir); err != nil || len(left) > 0 {
		t.Errorf("files are left: %v, %v", left, err)
	}
}

func TestASnapshotThatNeedsAnotherRootKeyIsRefused(t *testing.T) {
	_, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	other := seal.New()
	value, err := other.Seal([]byte("v"), []byte("x"), "")
	must.NoError(t, err)
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{{Name: "V", Sealed: value}}}})
	data := archived(t, f)
	if _, err := restore(t.Context(), client, data, true); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), other.IDs()[0]) {
		t.Errorf("without the key: %v", err)
	}
	f.Keyring.Add(other)
	if _, err := restore(t.Context(), client, data, true); err != nil {
		t.Errorf("with the key: %v", err)
	}
}

func TestUnusableSnapshotsChangeNothing(t *testing.T) {
	_, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	data := archived(t, f)
	bent := bytes.Clone(data)
	bent[len(bent)/2]++
	_, before := f.Store.Index()
	for word, data := range map[string][]byte{
		"not a snapshot":                 []byte("something"),
		"damaged":                        bent,
		"incomplete":                     data[:len(data)-1],
		"this is cluster " + f.ClusterID: archived(t, rpctest.New(t)),
	} {
		_, err := restore(t.Context(), client, data, false)
		rpctest.WantError(t, err, errs.Invalid, word)
	}
	if _, after := f.Store.Index(); after != before {
		t.Error("the state has changed")
	}
}

func TestASnapshotThatDoesNotFitIntoMemoryIsRefused(t *testing.T) {
	c, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	f.Do(project("shop"))
	data := archived(t, f)
	f.Do(&commandpb.Command_ProjectDestroy{ProjectDestroy: &commandpb.ProjectDestroy{Name: "shop"}})
	c.freeMemory = 1000
	if _, err := restore(t.Context(), client, data, true); !errs.Is(err, errs.Exhausted) || !strings.Contains(err.Error(), "memory limit") {
		t.Errorf("%v", err)
	}
}

func TestOneSnapshotIsCheckedAtATime(t *testing.T) {
	c, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	first, err := client.RestoreSnapshot(t.Context())
	must.NoError(t, err)
	<-c.receiving
	if _, err := restore(t.Context(), client, nil, true); !errs.Is(err, errs.Exhausted) {
		t.Errorf("a second one: %v", err)
	}
	if _, err := first.CloseAndRecv(); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("an empty one: %v", err)
	}
}

// TempFile makes a file in dir.
func (f *fake) TempFile() (*os.File, error) {
	select {
	case f.receiving <- struct{}{}:
	default:
	}
	return os.Create(filepath.Join(f.dir, "received"))
}
