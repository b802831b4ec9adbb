package journal

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/recipepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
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

// releaseSaved lets a version serve whose job has saved its image, and returns the deployment's ID.
func (s *shop) releaseSaved() string {
	s.release()
	d := s.Store.Read().Deployments(&apppb.Ref{Project: "shop"}, true, 1)[0]
	image := &checkpointpb.Image{Digest: "sha256:" + d.GetId()}
	rpctest.Put(s.Fixture, &recipepb.Recipe{Id: d.GetId(), App: d.GetApp(), Image: "web@sha256:1", SavedImage: image, SavedFolder: "f"})
	return d.GetId()
}

func (s *shop) writeManifest() {
	report := &commandpb.ManifestReport{Folder: "f", CheckpointIds: state.ManifestCheckpoints(s.Store.Read())}
	_, err := s.term.Apply(s.Context(), &commandpb.Command{Kind: &commandpb.Command_ManifestReport{ManifestReport: report}})
	must.NoError(s, err)
}

func (s *shop) reachesNow() bool { return s.task.Progress()[0].GetRestorableTo().AsTime().Equal(s.now) }

func TestEachPointHasItsVersionWithoutAnotherBackup(t *testing.T) {
	s := startedShop(t)
	versions := map[time.Time]string{}
	for range 3 {
		id := s.releaseSaved()
		s.ticks("c")
		if s.reachesNow() {
			t.Error("the status counts on a version that no manifest has")
		}
		s.writeManifest()
		s.ticks("d")
		if !s.reachesNow() {
			t.Errorf("the progress is %v", s.task.Progress())
		}
		versions[s.now] = id
	}
	for at, id := range versions {
		_, found := s.restore(at)
		c := state.AtPoint(s.Store.Read(), s.Store.Read().Checkpoint(found.GetCheckpointId()), found.GetPoint())
		hasVersion := c.GetApps()[0].GetDeploymentId() == id && c.Image("web@sha256:1").GetDigest() == "sha256:"+id
		if !hasVersion || !c.GetTakenAt().AsTime().Equal(at) || c.Volume("data").GetBackupId() != "restic" {
			t.Errorf("version %s comes back as %v", id, c)
		}
	}
	if tx := s.Store.Read(); len(state.Outlines(tx, s.ref)) != len(versions) || len(tx.Checkpoints("", "")) != 1 {
		t.Errorf("the outlines are %v, and the backups %v", state.Outlines(tx, s.ref), tx.Checkpoints("", ""))
	}

	s.now = s.now.Add(time.Hour)
	s.backUp()
	s.ticks("e")
	s.now = s.now.Add(backup.DefaultJournalKeep)
	must.NoError(t, s.task.Prune(t.Context(), s.term))
	if left := state.Outlines(s.Store.Read(), s.ref); len(left) > 0 {
		t.Errorf("the outlines have outlived their points: %v", left)
	}
}

func TestAVolumeLeavesAndJoinsTheChain(t *testing.T) {
	s := startedShop(t)
	leaveOut := func(names ...string) {
		p := proto.CloneOf(s.Store.Read().Project("shop"))
		p.SetLeftOut("default", names)
		rpctest.Put(s.Fixture, p)
	}
	leaveOut("data")
	s.ticks("c")
	_, found := s.restore(s.now)
	if c := s.Store.Read().Checkpoint(found.GetCheckpointId()); !c.GetOutline() || c.Volume("data").GetBackupId() != "" {
		t.Errorf("the point without the volume restores %v", c)
	}
	leaveOut()
	s.ticks("d", "e")
	s.wants(s.now, "abcde", "")
	if s.wantsBackup() {
		t.Error("the journal waits for a backup")
	}
}

func TestUploadsThatCannotBeRestoredAreAProblem(t *testing.T) {
	s := startedShop(t)
	problem := func() string { return state.JournalProblem(s.Store.Read(), s.ref, s.now) }
	s.release() // Its image is not saved.
	s.ticks("c")
	if problem() != "" {
		t.Errorf("right after the release, the problem is %q", problem())
	}
	s.now = s.now.Add(stallLimit)
	s.ticks("d")
	if !strings.Contains(problem(), "reaches the bucket only with the next backup") {
		t.Errorf("later, the problem is %q", problem())
	}
	s.backUp()
	s.ticks("e")
	if problem() != "" || !s.reachesNow() {
		t.Errorf("after a backup, the problem is %q, and the progress %v", problem(), s.task.Progress())
	}
}

func TestTheJournalGoesOnWhileANewVersionIsPrepared(t *testing.T) {
	s := startedShop(t)
	d := proto.CloneOf(s.startVersion())
	d.Plugin = "docker"
	job := proto.CloneOf(s.Store.Read().Job("up"))
	job.RunnerId = "current"
	rpctest.Put(s.Fixture, &runnerpb.Runner{Id: job.GetRunnerId(), Build: &versionpb.Build{Release: "0.5.0"}})
	rpctest.Put(s.Fixture, job)
	rpctest.Put(s.Fixture, d)
	s.ticks("c")
	d = proto.CloneOf(d)
	d.StartedAt = timestamppb.New(s.now)
	rpctest.Put(s.Fixture, d)
	if err := s.tick("migrated"); err == nil {
		t.Error("the journal goes on after the start")
	}
	s.wants(s.now, "abc", "")
}
