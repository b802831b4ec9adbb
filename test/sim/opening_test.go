package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// Some operations need several others before them, so that random commands seldom reach them. Some seeds therefore begin
// with fixed commands, before the faults. Their site has a database, and their cluster a bucket.

// openingOf returns the fixed commands of a seed, or nil.
func openingOf(seed uint64) func(*process, *site) {
	const every = 32
	openings := map[uint64]func(*process, *site){1: openWithDatabase, 2: openWithBucket, 3: openWithUpdates, 4: openWithUnfinishedRestore}
	return openings[seed%every]
}

func requestFor(s *site, id, target string) *historypb.PlanRequest {
	return &historypb.PlanRequest{Project: project, Workspace: s.workspace, Id: id, Target: target}
}

func openWithDatabase(p *process, s *site) {
	spec := s.spec(jobpb.Operation_OPERATION_WORKSPACE_BACKUP)
	spec.Backup = &jobpb.BackupWork{OnMachines: true}
	runJob(p, spec)
	runPlan(p, requestFor(s, state.KeptCheckpoints(p.tx, project, s.workspace)[0].GetId(), databaseName))
	request := requestFor(s, "", databaseName)
	request.At = timestamppb.Now()
	runPlan(p, request)
	runDatabaseDestroy(p, s)
	p.reach("waypoint database destroy")
}

func openWithBucket(p *process, s *site) {
	saved := newestBackup(s)
	runPlan(p, requestFor(s, saved.GetId(), p.shape.volumes[0]))
	restoreBackup(p, s, saved)
}

func openWithUpdates(p *process, s *site) {
	id := submit(p, s.spec(jobpb.Operation_OPERATION_UP))
	p.waitUntil(time.Minute, func() bool { return len(state.RollbackCheckpoints(p.tx, project, s.workspace)) > 0 })
	p.happen("the runner of job %s crashes", id)
	p.machine(p.tx.Runner(p.tx.Job(id).GetRunnerId()).GetHost()).stopRunner()
	awaitRest(p)
	runRollback(p, s)
	p.reach("waypoint rollback -data")
}

// openWithUnfinishedRestore cancels a restore in steps when its apps are gone, and goes back to a backup on the machines.
func openWithUnfinishedRestore(p *process, s *site) {
	saved := newestBackup(s)
	spec := s.spec(jobpb.Operation_OPERATION_WORKSPACE_RESTORE)
	spec.Checkpoint = &jobpb.CheckpointWork{Id: saved.GetId(), Replace: true}
	onMachines := s.spec(jobpb.Operation_OPERATION_WORKSPACE_BACKUP)
	onMachines.Backup = &jobpb.BackupWork{OnMachines: true}
	runJob(p, onMachines)
	kept := state.KeptCheckpoints(p.tx, project, s.workspace)[0]
	id := submit(p, spec)
	p.waitUntil(time.Minute, func() bool { return len(p.tx.DraftCheckpoint(project, s.workspace).GetApps()) == 0 })
	ask(p, &commandpb.JobCancel{Id: id})
	p.waitUntil(time.Minute, func() bool { return state.JobEnded(p.tx.Job(id)) })
	request := requestFor(s, kept.GetId(), "")
	request.Force = slices.ContainsFunc(s.databases(), isHalfReplaced)
	runPlan(p, request)
}
