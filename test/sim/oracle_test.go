package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	follower "waypoint/agent/leader/journal"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/client/prepare"
	"waypoint/fsm/state"
	"waypoint/internal/bucket/journal"
	rpcjournal "waypoint/rpc/journal"
)

// This file is the oracle of restores. It records what visitors have seen, and compares the real planner's answers with it.

// askEvery is after how many steps the oracle asks, on average.
const askEvery = 8

// past is what a site has been.
type past struct {
	periods      []period // oldest first
	acknowledged content  // all that anybody was ever told of
	served       content  // all that visitors could ever see; a restore can acknowledge it later
	// deleted has what was served or acknowledged before a part was last missing. To delete a part is a change like any other, so
	// later states descend from those before it.
	deleted content
	// disturbances has the times at which data was being replaced, oldest first.
	disturbances []time.Time
}

// period is a time in which visitors have seen the same data, or none.
type period struct {
	since   time.Time
	data    dataset // nil if the site did not serve
	deleted content
}

// served returns what visitors see now, or nil.
func served(s *site) dataset {
	if !s.serves() || s.isHeld || s.replacement != nil {
		return nil
	}
	data := dataset{}
	for _, part := range s.parts() {
		writes, isKnown := s.read(part)
		if !isKnown {
			return nil
		}
		if s.volume(part) != nil || s.database(part) != nil {
			data[part] = writes
		}
	}
	return data
}

func (p *past) record(s *site) {
	if s.workspace != mainWorkspace {
		return
	}
	if slices.ContainsFunc(s.parts(), func(part string) bool { return s.volume(part) == nil && s.database(part) == nil }) {
		p.deleted = p.acknowledged.with(p.served)
	}
	now := period{time.Now(), served(s), p.deleted}
	for _, writes := range now.data {
		p.served = p.served.with(writes)
	}
	n := len(p.periods)
	switch {
	case n > 0 && p.periods[n-1].since.Equal(now.since):
		p.periods[n-1] = now
	case n == 0 || !maps.Equal(p.periods[n-1].data, now.data):
		p.periods = append(p.periods, now)
	}
	isSetBack := func(v *copiespb.Volume) bool {
		return v.GetPhase() != copiespb.Volume_PHASE_ACTIVE && v.GetHandover().GetReason() == copiespb.Handover_REASON_RESTORE
	}
	isRestoring := s.w.tx.WorkspaceRestore(project, s.workspace).IsUnfinished()
	for _, job := range s.w.tx.UnfinishedJobs(project, s.workspace) {
		restoresVolume := job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_VOLUME_RESTORE
		isRestoring = isRestoring || restoresVolume || job.GetSpec().RollsBackData()
	}
	if isRestoring || s.isHeld || s.replacement != nil || slices.ContainsFunc(s.volumes(), isSetBack) {
		p.disturbances = append(p.disturbances, now.since)
	}
}

func checkPlans(s *site) {
	w := s.w
	periods := s.past.periods
	if w.questions.IntN(askEvery) != 0 || len(periods) < 2 {
		return
	}
	if w.tx.WorkspaceContents(project, s.workspace).IsEmpty() {
		checkPlanOfLast(s)
	}
	i := w.questions.IntN(len(periods) - 1)
	if periods[i].data == nil {
		return
	}
	// Many steps share the instant at which a period begins, so the time lies inside of it.
	at := periods[i].since.Add(1 + time.Duration(w.questions.Int64N(int64(periods[i+1].since.Sub(periods[i].since))-1)))
	targets := append([]string{"", ""}, s.parts()...)
	request := &historypb.PlanRequest{At: timestamppb.New(at), Target: targets[w.questions.IntN(len(targets))]}
	request.InBucket = request.GetTarget() == "" && w.questions.IntN(4) == 0
	if plan := planOf(s, request); plan != nil {
		checkDescends(s, request, plan, periods[i])
		checkUsesJournal(s, request, plan, at)
	}
}

// planOf returns nil if the planner refuses.
func planOf(s *site, request *historypb.PlanRequest) *historypb.Plan {
	request.Project, request.Workspace = project, s.workspace
	service, ctx := historyOf(s.w)
	plan, err := service.PlanRestore(ctx, request)
	if err != nil {
		return nil
	}
	return plan
}

// checkPlanOfLast checks that a site which is gone gets its last state, also from the command that knows only the bucket.
func checkPlanOfLast(s *site) {
	request := &historypb.PlanRequest{InBucket: s.w.questions.IntN(2) == 0}
	if plan := planOf(s, request); plan != nil {
		s.w.reach("a plan for a site that is gone")
		checkUsesJournal(s, request, plan, time.Now())
	}
}

// checkDescends checks that a plan brings back no write that visitors did not see at its time. Only acknowledged writes
// count, because a takeover may drop the others.
func checkDescends(s *site, request *historypb.PlanRequest, plan *historypb.Plan, seen period) {
	at := request.GetAt().AsTime()
	if slices.ContainsFunc(s.past.disturbances, at.After) {
		s.w.reach("a plan for a time after a restore")
	}
	for _, part := range seen.data.parts() {
		if request.GetTarget() != "" && request.GetTarget() != part {
			continue
		}
		surplus := dataOfPlan(s, plan, part).without(seen.data[part]).without(seen.deleted)
		if surplus.overlaps(s.past.acknowledged) {
			s.w.violate("a restore to %s gives %s the %v, which it did not have then: %q", at, part, surplus, plan.GetEffects())
		}
	}
}

// dataOfPlan returns what a part would get.
func dataOfPlan(s *site, plan *historypb.Plan, part string) content {
	w, id := s.w, plan.GetBackup().GetId()
	work := plan.GetJobs()[len(plan.GetJobs())-1].GetCheckpoint().GetRestore()
	snapshot := s.volume(part).Snapshot(id)
	switch {
	case plan.GetPoint() != nil:
		return w.storage.pointOf(plan.GetPoint()).data[part]
	case work.GetSourceId() != "":
		return w.storage.rowsBefore(w.tx.Database(work.GetSourceId()), work.GetAt().AsTime())
	case snapshot != nil && w.tx.Checkpoint(id) == nil:
		return w.storage.filesOf(snapshot.GetRound())
	}
	return w.storage.instants[id].data[part]
}

// checkUsesJournal checks that the plan for a site is no older than a point which fits the last base, unless data was
// replaced since that base.
func checkUsesJournal(s *site, request *historypb.PlanRequest, plan *historypb.Plan, at time.Time) {
	if request.GetTarget() != "" || (request.GetInBucket() && request.GetAt() != nil) {
		return
	}
	var base *checkpointpb.Checkpoint
	for _, c := range s.w.tx.Checkpoints(project, s.workspace) {
		if c.GetSavedAt() != nil && !c.GetTakenAt().AsTime().After(at) {
			base = c
		}
	}
	isSinceBase := func(t time.Time) bool { return !t.Before(base.GetTakenAt().AsTime()) && !t.After(at) }
	isUsable := base.GetJournal() != nil && base.IsWhole() && len(base.GetApps()) > 0 && !state.HasOnlyLostDatabases(s.w.tx, base)
	if !isUsable || slices.ContainsFunc(s.past.disturbances, isSinceBase) {
		return
	}
	for _, p := range s.w.storage.points {
		fits := p.workspace == s.workspace && isSinceBase(p.at) && journal.Misfit(p.Entry, base, base) == ""
		if fits && p.at.After(plan.GetAt().AsTime()) {
			s.w.violate("a restore to %s leaves out the point of %s: %q", at, p.at, plan.GetEffects())
		}
	}
}

// checkAge checks that the status promises no later data than the newest manifest and the journal would bring back.
func checkAge(s *site, newest point) {
	w, ref := s.w, state.WorkspaceRef{Project: project, Workspace: s.workspace}
	promised, limit := follower.Reach(w.tx, ref, journal.Entry{Name: journal.Name{Millis: newest.at.UnixMilli()}, Entry: newest.Entry})
	manifest := w.storage.manifests[fmt.Sprint(w.tx.Bucket().GetManifestCheckpoints())]
	named := w.tx.WorkspaceBackup(project, s.workspace).Restorable
	// Unlike the leader, the simulation makes a base of a backup only after its end.
	if limit != "" || manifest.Checkpoint(named.GetId()).GetJournal() == nil {
		return
	}
	_, ctx := historyOf(w)
	found, err := rpcjournal.New(rpcjournal.Config{Follow: w.followJournal}).Search(ctx, manifest, ref, "", journal.Forever())
	if promised.After(found.GetPoint().GetTakenAt().AsTime()) && promised.After(named.GetTakenAt().AsTime()) {
		w.violate("the status promises the data of %s, but the bucket has %v: %v", promised, found, err)
	}
	w.reach("a check of the age in the status")
}

// checkUndoIsWhole is called when a restore in steps begins to replace data, with its backup of the present state.
func checkUndoIsWhole(s *site, undo *checkpointpb.Checkpoint) {
	saved := s.w.storage.instantOf(undo).data
	for _, part := range saved.parts() {
		if lost := s.acknowledged[part].without(saved[part]); lost.overlaps(s.visited) {
			s.w.violate("the undo of a restore lacks the %v of %s", lost, part)
		}
	}
}

// runUndo checks that the planner accepts the undo of some jobs, and may run it.
func runUndo(p *process, workspace string, jobIDs []string) {
	service, ctx := historyOf(p.world)
	list, err := service.List(ctx, &historypb.ListRequest{Project: project, Workspace: workspace})
	check(err)
	undo := prepare.UndoOfJobs(list.GetBackups(), jobIDs...)
	if undo == nil {
		return
	}
	isRestoringAgain := p.tx.WorkspaceRestore(project, workspace).IsUnfinished()
	if plan, err := service.PlanRestore(ctx, undo); plan.GetBackup().GetId() != undo.GetId() && !isRestoringAgain {
		p.violate("the undo %v leads to the plan %v: %v", undo, plan, err)
	}
	if p.chance(0.3) {
		runPlan(p, undo)
		p.reach("the undo of a restore")
	}
}
