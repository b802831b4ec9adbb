package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const (
	// runsKept is how many runs of a schedule are kept. The removed schedules of an app share one such allowance.
	runsKept = 20
	// outputKept is how many bytes of output are kept for these runs together.
	outputKept = 4 * schedulepb.MaxOutput

	scheduleRemoved = "the schedule was removed"
)

// scheduleClaim lets a node start a run.
func scheduleClaim(o *op, c *commandpb.ScheduleClaim) (*commandpb.Result, error) {
	if err := o.nodeOnly(); err != nil {
		return nil, err
	}
	old := o.ScheduleRun(c.GetId())
	switch {
	case c.GetSessionId() == "":
		return nil, errs.New(errs.Invalid, "a claim needs the id of a session")
	case old.GetState() == schedulepb.State_STATE_RUNNING && old.GetExecution().GetSessionId() == c.GetSessionId():
		return unchanged(c.GetId()), nil
	case old.GetState() != schedulepb.State_STATE_PENDING || tooLate(o, old):
		return nil, errs.New(errs.Conflict, "run %s no longer waits", c.GetId())
	}
	instances, _ := o.RunInstances(old)
	isClaimed := func(i *deploymentpb.Instance) bool { return i.GetId() == c.GetInstanceId() }
	if !slices.ContainsFunc(instances, isClaimed) {
		return nil, errs.New(errs.Conflict, "run %s cannot start in instance %s now", c.GetId(), c.GetInstanceId())
	}
	run := proto.CloneOf(old)
	run.State = schedulepb.State_STATE_RUNNING
	run.StartedAt = o.now
	run.InstanceId = c.GetInstanceId()
	run.DeploymentSequence = o.Instance(c.GetInstanceId()).GetDeploymentSequence()
	run.Execution = &schedulepb.Execution{
		SessionId: c.GetSessionId(),
		Spec:      o.Schedule(run.GetApp(), run.GetName()).GetSpec(),
	}
	state.Put(o.WriteTx, run)
	return done(c.GetId()), nil
}

// scheduleReport records what has become of a run. A result is final, except that a node which knows the real
// result may replace "lost".
// Reports that come too late change nothing.
func scheduleReport(o *op, c *commandpb.ScheduleReport) (*commandpb.Result, error) {
	if o.leaderOnly() != nil {
		if err := o.nodeOnly(); err != nil {
			return nil, err
		}
	}
	old := o.ScheduleRun(c.GetId())
	to := c.GetState()
	isKnownResult := to != schedulepb.State_STATE_LOST && to != schedulepb.State_STATE_RUNNING
	correctsLost := old.GetState() == schedulepb.State_STATE_LOST && c.GetSessionId() != "" && isKnownResult
	switch {
	case old.GetExecution().GetSessionId() != c.GetSessionId() || !old.GetState().Active() && !correctsLost:
		return unchanged(), nil
	case old.GetState() == schedulepb.State_STATE_PENDING:
		giveUp(o, old)
		return done(c.GetId()), nil
	}
	run := proto.CloneOf(old)
	if c.GetOutput().Total() > run.GetOutput().Total() {
		run.Output = c.GetOutput()
	}
	switch to {
	case schedulepb.State_STATE_RUNNING:
		state.Put(o.WriteTx, run)
	case schedulepb.State_STATE_PENDING:
		unclaim(o, run)
	default:
		run.ExitCode = c.ExitCode
		endRun(o, run, to, c.GetReason())
	}
	return done(c.GetId()), nil
}

// unclaim makes a run pending again after its node could not start the command.
func unclaim(o *op, run *schedulepb.Run) {
	run.State = schedulepb.State_STATE_PENDING
	run.Reason = ""
	run.StartedAt = nil
	run.EndedAt = nil
	run.InstanceId = ""
	run.DeploymentSequence = 0
	run.Execution = nil
	switch {
	case run.GetStopRequested():
		endRun(o, run, schedulepb.State_STATE_STOPPED, "")
	case o.Schedule(run.GetApp(), run.GetName()) == nil:
		endRun(o, run, schedulepb.State_STATE_SKIPPED, scheduleRemoved)
	default:
		state.Put(o.WriteTx, run)
	}
}

// endRun records the result of a run. It changes run, which must therefore be a clone of the row in the state.
func endRun(o *op, run *schedulepb.Run, result schedulepb.State, reason string) {
	run.State = result
	run.Reason = reason
	run.EndedAt = o.now
	if run.GetExecution() != nil {
		run.Execution.Spec = nil
	}
	state.Put(o.WriteTx, run)
	if old := o.Schedule(run.GetApp(), run.GetName()); old != nil && result == schedulepb.State_STATE_SUCCEEDED {
		row := proto.CloneOf(old)
		row.SucceededAt = o.now
		state.Put(o.WriteTx, row)
	}
	trimRuns(o, run.GetApp(), run.GetName())
}

// trimRuns bounds the history of a schedule. Its last result stays, however many runs were skipped since.
func trimRuns(o *op, app *apppb.Ref, name string) {
	runs := o.ScheduleRuns(app, name)
	var last *schedulepb.Run
	if schedule := o.Schedule(app, name); schedule != nil {
		last = o.LastResult(schedule)
	} else {
		// The runs of all removed schedules of the app are trimmed together.
		runs = slices.DeleteFunc(o.AppRuns(app), func(r *schedulepb.Run) bool {
			return o.Schedule(app, r.GetName()) != nil
		})
		slices.SortStableFunc(runs, func(a, b *schedulepb.Run) int {
			return b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime())
		})
	}
	output := 0
	for i, run := range runs {
		size := len(run.GetOutput().GetTail())
		output += size
		switch {
		case run.GetState().Active() || run == last:
		case i >= runsKept:
			state.Delete(o.WriteTx, run)
		case output > outputKept && size > 0:
			row := proto.CloneOf(run)
			row.Output.Tail = nil
			state.Put(o.WriteTx, row)
		}
	}
}
