package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
	"waypoint/rpc/history"
	"waypoint/rpc/journal"
)

// This file follows "waypoint restore": its command, and the jobs of package runner that restore in place.

func historyOf(w *world) (*history.Service, context.Context) {
	journals := journal.New(journal.Config{Follow: w.followJournal})
	service := history.New(history.Config{State: call.NewState(w.store, nil), Search: journals.Search, Now: time.Now})
	return service, call.With(w.ctx, &call.Info{Scope: access.Everything(), Stale: true})
}

// chooseBackup returns a request for one of a site's backups, named in one of the ways that the command has.
func chooseBackup(p *process, s *site) *historypb.PlanRequest {
	service, ctx := historyOf(p.world)
	list, err := service.List(ctx, &historypb.ListRequest{Project: project, Workspace: s.workspace})
	check(err)
	b := choose(p, "backup", list.GetBackups())
	request := &historypb.PlanRequest{Project: project, Workspace: s.workspace}
	switch p.random.IntN(8) {
	case 0: // the newest
	case 1:
		request.Before = "restore"
	case 2, 3:
		request.At = timestamppb.New(time.Now().Add(-p.upTo(time.Since(b.GetTakenAt().AsTime()) + 1)))
	default:
		request.Id = b.GetId()
	}
	return request
}

func runRestore(p *process, s *site, target string) {
	request := chooseBackup(p, s)
	request.Target = target
	request.Force = p.chance(0.2)
	request.AllowMissingApps = target == "" && p.shape.hasBucket && p.chance(0.2) // That leads to a restore in steps.
	runPlan(p, request)
}

func runRestoreBeside(p *process, _ *site) {
	request := chooseBackup(p, p.site(mainWorkspace))
	request.As = copyWorkspace
	runPlan(p, request)
}

// runRestoreBetweenReleases returns to a version that may have served too briefly to get a backup.
func runRestoreBetweenReleases(p *process, s *site) {
	runUp(p, s, false)
	before := len(p.storage.points)
	p.waitUntil(time.Minute, func() bool { return len(p.storage.points) > before })
	at := timestamppb.Now()
	runUp(p, s, false)
	runPlan(p, &historypb.PlanRequest{Project: project, Workspace: s.workspace, At: at})
}

func runRestoreOfDeleted(p *process, s *site) {
	runWorkspaceDestroy(p, s)
	runPlan(p, &historypb.PlanRequest{Project: project, Workspace: s.workspace, Target: pick(p.world, s.parts()...)})
}

func runRestoreOfRemovedVolume(p *process, s *site) {
	runDestroy(p, s)
	runVolumeRemove(p, s)
	runRestore(p, s, pick(p.world, p.shape.volumes...))
}

// runPlan runs the jobs that the servers plan. As with -detach, it may queue them all at once.
func runPlan(p *process, request *historypb.PlanRequest) {
	service, ctx := historyOf(p.world)
	request.Revision = historypb.Revision
	plan, err := service.PlanRestore(ctx, request)
	check(err)
	if slices.ContainsFunc(plan.GetJobs(), func(spec *jobpb.Spec) bool { return jobModels()[spec.GetOperation()] == nil }) {
		fail("the simulation leaves out a job of this plan")
	}
	if p.chance(0.3) {
		p.sleep(p.upTo(10 * time.Second)) // The user reads the question.
	}
	isDetached := p.chance(0.5)
	var last string
	var submitted []string
	for _, spec := range plan.GetJobs() {
		if work := spec.GetCheckpoint(); work.GetKeepsPresent() && !spec.IsForcedRestore() && p.chance(0.5) {
			work.KeepsPresent = false
			work.SavesPresent = true // The planner does that for a site with Redis.
		}
		if isDetached {
			spec.After = last
		} else if last != "" {
			follow(p, last)
		}
		last = submit(p, spec)
		submitted = append(submitted, last)
	}
	follow(p, last)
	runUndo(p, request.GetWorkspace(), submitted)
}

// restoreInPlaceOf is restoreOf for a restore that has no record.
func restoreInPlaceOf(a *attempt) (*projectpb.Restore, *checkpointpb.Checkpoint) {
	spec := a.tx.WholeOf(a.job)
	work := spec.GetCheckpoint().GetRestore()
	c := state.RestoreSource(a.tx, spec)
	if c == nil {
		fail("the backup no longer exists")
	}
	r := &projectpb.Restore{Phase: projectpb.Restore_PHASE_FETCHING, Id: c.GetId(), Point: spec.GetCheckpoint().GetPoint()}
	if work.GetRecreates() {
		r.Id = cmp.Or(a.spec.GetPartOf().GetJobId(), a.job.GetId())
		if a.tx.Project(project).Volume(a.site.workspace, work.GetVolume()) != nil {
			r.Volumes = []string{work.GetVolume()}
		}
	}
	return r, c
}

func isHalfReplaced(db *databasepb.Database) bool {
	return !db.IsFormer() && db.GetRename().GetPending()
}

func restoreInPlace(a *attempt) {
	work := a.spec.GetCheckpoint().GetRestore()
	r, c := restoreInPlaceOf(a)
	from := source{Checkpoint: c, data: dataToRestore(a, c), isWhole: work.GetVolume() == "" && work.GetDatabase() == ""}
	place := "the machines"
	if work.GetFromBucket() {
		from.forVolumes = volumeSteps(a, r, c)
		place = "the bucket"
	}
	if work.GetRecreates() {
		recreate(a, r, from)
		return
	}
	if !a.isForced() && slices.ContainsFunc(a.site.databases(), isHalfReplaced) {
		fail("the present state cannot be saved")
	}
	goBack(a, from)
	switch {
	case work.GetForce():
		a.reach("a restore with force")
	case work.GetSourceId() != "":
		a.reach("the restore of a database from its archive")
	case work.GetDatabase() != "":
		a.reach("the restore of a database from " + place)
	case work.GetVolume() != "":
		a.reach("the restore of a volume from " + place)
	default:
		a.reach("the restore of a site from " + place)
	}
}

// dataToRestore returns what a restore in place gets from its source.
func dataToRestore(a *attempt, c *checkpointpb.Checkpoint) dataset {
	work := a.spec.GetCheckpoint().GetRestore()
	if work.GetFromBucket() {
		return dataAtPoint(a, c, a.spec.GetCheckpoint().GetPoint())
	}
	check(state.CheckSnapshots(a.tx, c))
	data := dataset{}
	for _, v := range c.GetVolumes() {
		if v.GetId() != "" {
			data[v.GetName()] = a.storage.filesOf(a.tx.Copies(v.GetId()).Snapshot(v.GetSnapshotId()).GetRound())
		}
	}
	for _, db := range c.GetDatabases() {
		data[db.GetName()] = a.storage.instantOf(c).data[db.GetName()]
	}
	if work.GetSourceId() != "" {
		rows := a.storage.rowsBefore(a.tx.Database(work.GetSourceId()), work.GetAt().AsTime())
		if rows.overlaps(a.site.revertedRows) {
			a.violate("%s brings back rows of a reverted update: %v", a.name, rows)
		}
		data[work.GetDatabase()] = rows
	}
	return data
}

// recreate brings back a volume or a database that the workspace no longer has.
func recreate(a *attempt, r *projectpb.Restore, from source) {
	if len(r.GetVolumes()) > 0 {
		fail("there is such a volume again")
	}
	for _, saved := range from.GetDatabases() {
		if a.site.database(saved.GetName()) != nil {
			fail("there is such a database again")
		}
		fetchDatabase(a, r, saved, from.data[saved.GetName()])
	}
	if err := try(func() { from.forVolumes(jobpb.CheckpointWork_STEP_FETCH) }); err != nil {
		check(err, try(func() { from.forVolumes(jobpb.CheckpointWork_STEP_DISCARD) }))
	}
	from.forVolumes(jobpb.CheckpointWork_STEP_INSTALL)
	for _, part := range from.data.parts() {
		if present, isKnown := a.site.read(part); isKnown && present.hasAll(from.data[part]) {
			a.site.acknowledge(part, from.data[part]) // Otherwise the user has removed it again.
			a.reach("the return of a deleted part")
		}
	}
}

// filesToRestore returns the files of the backup whose time a job names.
func filesToRestore(a *attempt) content {
	name, at := a.spec.GetVolume(), a.spec.GetBackupAt()
	for _, s := range slices.Backward(a.site.volume(name).GetSnapshots()) {
		if s.HasServed() && proto.Equal(s.GetCreatedAt(), at) {
			return a.storage.filesOf(s.GetRound())
		}
	}
	for _, c := range a.tx.Checkpoints(project, a.site.workspace) {
		if id := c.Volume(name).GetBackupId(); id != "" && proto.Equal(c.GetTakenAt(), at) {
			return a.storage.bucket[id]
		}
	}
	for _, p := range a.storage.points {
		if p.workspace == a.site.workspace && p.at.Equal(at.AsTime()) {
			return p.data[name]
		}
	}
	fail("the backup no longer exists")
	return content{}
}
