package sim

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// Some operations need several others before them, so that random commands seldom reach them. Some seeds therefore begin
// with fixed commands, before the faults. Their site has a database, and their cluster a bucket.

// openingOf returns the fixed commands of a seed, or nil.
func openingOf(seed uint64) func(*process, *site) {
	const every = 32
	return map[uint64]func(*process, *site){1: openWithDatabase, 2: openWithBucket, 3: openWithUpdates}[seed%every]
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
