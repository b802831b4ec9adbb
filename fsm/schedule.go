package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// A time of a schedule gets one run, because ScheduleDue moves handled_until past it. A run starts once, because only
// one ScheduleClaim succeeds, and only the node that sent it starts the command. See schedulerun.go for the rest.

// syncSchedules gives an app the schedules of the deployment that serves it. A schedule that is new, or whose
// times have changed, begins now. Runs that have started go on.
func syncSchedules(o *op, app *apppb.Ref) {
	if o.UpdateHolding(app) != nil {
		return // The release may be reverted, and must then have cost no run.
	}
	specs := o.ServingDeployment(app).GetSchedules()
	for _, old := range o.Schedules(app) {
		name := old.GetSpec().GetName()
		if slices.ContainsFunc(specs, func(s *deploymentpb.ScheduleSpec) bool { return s.GetName() == name }) {
			continue
		}
		state.Delete(o.WriteTx, old)
		for _, run := range o.ActiveRuns(app, name) {
			if run.GetState() == schedulepb.State_STATE_PENDING {
				endRun(o, proto.CloneOf(run), schedulepb.State_STATE_SKIPPED, scheduleRemoved)
			}
		}
		trimRuns(o, app, name)
	}
	for _, spec := range specs {
		row := &schedulepb.Schedule{App: app, CreatedAt: o.now}
		if old := o.Schedule(app, spec.GetName()); old != nil {
			row = proto.CloneOf(old)
		}
		changed := row.GetSpec().GetCron() != spec.GetCron() || row.GetSpec().GetTimeZone() != spec.GetTimeZone()
		if changed && row.GetHandledUntil().AsTime().Before(o.position.time) {
			row.HandledUntil = o.now
		}
		row.Spec = spec
		state.Put(o.WriteTx, row)
	}
}

// resumeSchedules lets the schedules of a workspace go on, after the row of its update has been deleted.
func resumeSchedules(o *op, u *updatepb.Update) {
	for _, counters := range o.WorkspaceCounters(u.GetProject(), u.GetWorkspace()) {
		syncSchedules(o, counters.GetApp())
		for _, old := range o.Schedules(counters.GetApp()) {
			row := proto.CloneOf(old)
			row.ResumedAt = o.now
			state.Put(o.WriteTx, row)
		}
	}
}

// recoverSchedules makes schedules begin now. The recovered state may be old, so commands may have run
// without the state knowing it.
func recoverSchedules(o *op) {
	for _, run := range o.ActiveRuns(nil, "") {
		if run.GetState() == schedulepb.State_STATE_PENDING {
			const reason = "the cluster was recovered; the command may have run"
			endRun(o, proto.CloneOf(run), schedulepb.State_STATE_LOST, reason)
		}
	}
	for _, old := range o.Schedules(nil) {
		if old.GetHandledUntil().AsTime().Before(o.position.time) {
			row := proto.CloneOf(old)
			row.HandledUntil = o.now
			state.Put(o.WriteTx, row)
		}
	}
}

// scheduleDue adds the run for a time. The new run takes the place of an earlier run that still waits.
func scheduleDue(o *op, c *commandpb.ScheduleDue) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	old := o.Schedule(c.GetApp(), c.GetName())
	due := c.GetDueAt().AsTime()
	if old == nil || !o.RunsByClock(old) || !due.After(old.GetHandledUntil().AsTime()) {
		return unchanged(), nil
	}
	run, err := newRun(o, old, c.GetId())
	if err != nil {
		return nil, err
	}
	run.DueAt = c.GetDueAt()
	wasHeld := old.GetResumedAt().AsTime().After(old.GetHandledUntil().AsTime())
	if !wasHeld {
		run.Missed = c.GetMissed()
	}
	row := proto.CloneOf(old)
	row.HandledUntil = c.GetUntil()
	if due.After(c.GetUntil().AsTime()) {
		row.HandledUntil = c.GetDueAt()
	}
	state.Put(o.WriteTx, row)
	for _, waiting := range o.ActiveRuns(c.GetApp(), c.GetName()) {
		if waiting.GetState() == schedulepb.State_STATE_PENDING && waiting.GetStartedBy() == "" {
			giveUp(o, waiting)
		}
	}
	other := overlapping(o, row)
	switch {
	case tooLate(o, run):
		endRun(o, run, schedulepb.State_STATE_MISSED, "the cluster had no leader in time")
	case other != nil:
		endRun(o, run, schedulepb.State_STATE_SKIPPED, fmt.Sprintf("run %d has not ended", other.GetSequence()))
	default:
		state.Put(o.WriteTx, run)
	}
	return done(run.GetId()), nil
}

// scheduleStart adds a run for a user.
func scheduleStart(o *op, c *commandpb.ScheduleStart) (*commandpb.Result, error) {
	schedule := o.Schedule(c.GetApp(), c.GetName())
	if schedule == nil {
		return nil, errs.New(errs.NotFound,
			"no version with a schedule %q serves app %q in workspace %q: see \"waypoint schedule list\"",
			c.GetName(), c.GetApp().GetApp(), c.GetApp().GetWorkspace())
	}
	if other := overlapping(o, schedule); other != nil {
		return nil, errs.New(errs.Conflict, "%s: wait for it, or end it with \"waypoint schedule stop %s\"",
			other.Summary(), c.GetName())
	}
	run, err := newRun(o, schedule, c.GetId())
	if err != nil {
		return nil, err
	}
	run.StartedBy = cmp.Or(actorOf(o).Text(), o.command.GetTokenId())
	state.Put(o.WriteTx, run)
	return done(run.GetId()), nil
}

// scheduleStop ends the pending runs, and marks the running runs so that their nodes end them.
func scheduleStop(o *op, c *commandpb.ScheduleStop) (*commandpb.Result, error) {
	runs := o.ActiveRuns(c.GetApp(), c.GetName())
	if len(runs) == 0 {
		return nil, errs.New(errs.Conflict, "no run of a schedule %q waits or runs: see \"waypoint schedule list\"",
			c.GetName())
	}
	for _, old := range runs {
		run := proto.CloneOf(old)
		run.StopRequested = true
		if run.GetState() == schedulepb.State_STATE_PENDING {
			endRun(o, run, schedulepb.State_STATE_STOPPED, "")
		} else {
			state.Put(o.WriteTx, run)
		}
	}
	return done(), nil
}

// newRun returns the next run of a schedule, which is due now.
func newRun(o *op, s *schedulepb.Schedule, id string) (*schedulepb.Run, error) {
	if id == "" || o.ScheduleRun(id) != nil {
		return nil, errs.New(errs.AlreadyExists, "run id %q is empty or already in use", id)
	}
	run := &schedulepb.Run{
		Id:        id,
		App:       s.GetApp(),
		Name:      s.GetSpec().GetName(),
		Sequence:  1,
		State:     schedulepb.State_STATE_PENDING,
		CreatedAt: o.now,
		DueAt:     o.now,
	}
	if earlier := o.ScheduleRuns(run.GetApp(), run.GetName()); len(earlier) > 0 {
		run.Sequence += earlier[0].GetSequence()
	}
	return run, nil
}

// overlapping returns the run that keeps a schedule from getting another run now, or nil. At most one run may wait.
func overlapping(o *op, s *schedulepb.Schedule) *schedulepb.Run {
	for _, run := range o.ActiveRuns(s.GetApp(), s.GetSpec().GetName()) {
		pending := run.GetState() == schedulepb.State_STATE_PENDING
		if pending || s.GetSpec().GetOverlap() == deploymentpb.Overlap_OVERLAP_SKIP {
			return run
		}
	}
	return nil
}

// tooLate reports whether a run may no longer start.
func tooLate(o *op, run *schedulepb.Run) bool {
	return o.position.time.After(o.StartDeadline(run))
}

// giveUp ends a run that has waited too long.
func giveUp(o *op, run *schedulepb.Run) {
	result := schedulepb.State_STATE_MISSED
	if o.RunAhead(run) != nil {
		result = schedulepb.State_STATE_SKIPPED
	}
	_, obstacle := o.RunInstances(run)
	endRun(o, proto.CloneOf(run), result, cmp.Or(obstacle, "no server could start it in time"))
}
