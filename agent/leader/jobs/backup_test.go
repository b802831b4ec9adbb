package jobs_test

import (
	"sync/atomic"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/bucketpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/rpc/rpctest"
	"waypoint/version"
)

func TestABackupKeepsOnlyOtherBackupsWaiting(t *testing.T) {
	b := newShop(t)
	rpctest.Put(b.Fixture, &bucketpb.Settings{Folder: "f"})
	rpctest.Put(b.Fixture, &commandpb.Counters{App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}})
	b.attach("only", func(r *runnerpb.Runner) { r.Slots, r.Build = 1, version.Build() })
	b.term(new(atomic.Int64))
	backup := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_BACKUP, Project: "shop", Workspace: "default"}
	first := b.running(b.submitSpec(backup))
	second := b.submitSpec(backup)
	b.running(b.submitSpec(operation("", nil)))
	b.mustBeQueued(second)
	b.finish(first)
	b.running(second)
}

func TestADatabaseIsBackedUpInAClusterWithoutVolumesOrABucket(t *testing.T) {
	b := newShop(t)
	rpctest.Put(b.Fixture, &databasepb.Database{
		Id:    "db",
		App:   &apppb.Ref{Project: "shop", App: "db", Workspace: "default"},
		Spec:  &databasepb.Spec{Engine: "postgres"},
		State: databasepb.State_STATE_READY,
	})
	b.attach("only", func(r *runnerpb.Runner) { r.Build = version.Build() })
	b.term(new(atomic.Int64))
	b.running(b.submitSpec(&jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_BACKUP,
		Project:   "shop",
		Workspace: "default",
		Backup:    &jobpb.BackupWork{OnMachines: true},
	}))
}

func TestARestoreLeavesItsRunnersSlotToDeployments(t *testing.T) {
	b := newShop(t)
	b.attach("only", func(r *runnerpb.Runner) { r.Slots, r.Build = 1, version.Build() })
	restore := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_VOLUME_RESTORE, Project: "shop", Workspace: "other"}
	rpctest.Put(b.Fixture, &jobpb.Job{Id: "restore", Spec: restore, State: jobpb.State_STATE_RUNNING, RunnerId: "only", Attempt: 1})
	b.term(new(atomic.Int64))
	b.running(b.submitSpec(operation("", nil)))
}
