package journal

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/rpc/rpctest"
)

// startVersion lets a running job start a deployment that mounts the volume, and does not release it.
func (s *shop) startVersion() *deploymentpb.Deployment {
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"}
	rpctest.Put(s.Fixture, &jobpb.Job{Id: "up", Attempt: 1, State: jobpb.State_STATE_RUNNING, Spec: spec})
	d := proto.CloneOf(s.Store.Read().Deployments(&apppb.Ref{Project: "shop"}, true, 1)[0])
	d.Id = "new"
	d.Sequence++
	d.Fence = &deploymentpb.Fence{JobId: "up", Attempt: 1}
	d.Storage.Volumes = []*deploymentpb.Volume{{Id: s.volumeID, Name: "data", HasCopies: true}}
	rpctest.Put(s.Fixture, d)
	return d
}

func TestNoPointGivesTheOldVersionTheFilesOfTheNewOne(t *testing.T) {
	s := startedShop(t)
	d := s.startVersion()
	if err := s.tick("migrated"); err == nil {
		t.Error("the journal goes on before the release")
	}
	s.wants(s.now, "ab", "")
	rpctest.Put(s.Fixture, &deploymentpb.Release{Id: "r", App: d.GetApp(), Sequence: d.GetSequence(), DeploymentId: d.GetId(), Status: d.GetStatus()})
	if reason := state.JournalPause(s.Store.Read(), s.ref); reason != "" {
		t.Errorf("after the release, the journal still waits: %s", reason)
	}
}

func TestAPointOfTwoVersionsSideBySideIsMarked(t *testing.T) {
	s := startedShop(t)
	v := proto.CloneOf(s.Store.Read().Copies(s.volumeID))
	v.Options = &copiespb.Options{Shared: true}
	rpctest.Put(s.Fixture, v)
	s.startVersion()
	s.ticks("c")
	text, found := s.restore(s.now)
	if inexact := strings.Join(found.GetPoint().GetInexact(), "; "); text != "abc" || !strings.Contains(inexact, "during a deployment") {
		t.Errorf("the restore gives %q, with the note %q", text, inexact)
	}
}

func TestARemovedPartCallsForABackup(t *testing.T) {
	s := startedShop(t)
	unchanged := s.Store.Read().WorkspaceBackup("shop", "default")
	if unchanged.Changed {
		t.Fatal("a backup is due although nothing has changed")
	}
	for _, removed := range []*checkpointpb.Checkpoint{
		{Apps: []*checkpointpb.App{{Name: "worker"}}},
		{Volumes: []*checkpointpb.Volume{{Name: "old", BackupId: "restic", Repository: &checkpointpb.Repository{}}}},
		{Databases: []*checkpointpb.Database{{Name: "db", Repository: &checkpointpb.Repository{}}}},
	} {
		saved := proto.CloneOf(unchanged.Saved)
		proto.Merge(saved, removed)
		rpctest.Put(s.Fixture, saved)
		if !s.Store.Read().WorkspaceBackup("shop", "default").Changed {
			t.Errorf("no backup is due after the removal of %v", removed)
		}
	}
}
