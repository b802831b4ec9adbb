package schedules

import (
	"context"
	"fmt"
	"sync"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/schedulepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
	"waypoint/internal/task"
)

const (
	// Output goes into the state after a tenth of the time that the command has run, within these bounds.
	minSave, maxSave = 500 * time.Millisecond, 30 * time.Second
	maxReason        = 512 // bytes
)

// execution is this node's part of a run.
type execution struct {
	node   Node
	run    *schedulepb.Run // as it was when the node began
	output *output

	stopOnce sync.Once
	stopping chan struct{}    // closed when the command is to end
	stopped  schedulepb.State // why; set before that

	result   chan *commandpb.ScheduleReport // gets the first one
	recorded chan struct{}                  // closed when the state has it
}

func newExecution(n Node, run *schedulepb.Run) *execution {
	return &execution{
		node: n, run: run, output: newOutput(run.GetOutput()),
		stopping: make(chan struct{}), result: make(chan *commandpb.ScheduleReport, 1), recorded: make(chan struct{}),
	}
}

// follow starts or resumes the command and records its result, unless the instance leaves first.
func (e *execution) follow(ctx context.Context, start bool) error {
	ctx, cancel := context.WithCancel(ctx)
	var parts task.WaitGroup
	defer parts.Wait()
	defer cancel()
	left := make(chan struct{})
	parts.Go(func() { defer close(left); e.connect(ctx, start) })
	parts.Go(func() { e.saveOutput(ctx) })
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case report := <-e.result:
			if err := e.record(ctx, report); err != nil {
				return err
			}
			close(e.recorded)
			<-left
			return nil
		case <-left:
			if len(e.result) == 0 {
				return nil
			}
		case <-tick.C:
			e.check(cancel)
		}
	}
}

// check ends the command if a user or its timeout says so. It abandons a run that was given up, whose command the
// entrypoint then kills.
func (e *execution) check(abandon func()) {
	stop := func(why schedulepb.State) {
		e.stopOnce.Do(func() { e.stopped = why; close(e.stopping) })
	}
	switch row := e.node.Store.Read().ScheduleRun(e.run.GetId()); {
	case row.GetState() != schedulepb.State_STATE_RUNNING || row.GetExecution().GetSessionId() != e.run.GetExecution().GetSessionId():
		abandon()
	case row.GetStopRequested():
		stop(schedulepb.State_STATE_STOPPED)
	case e.age() > e.run.GetExecution().GetSpec().GetTimeout().AsDuration():
		stop(schedulepb.State_STATE_TIMED_OUT)
	}
}

func (e *execution) age() time.Duration { return e.node.Now().Sub(e.run.GetStartedAt().AsTime()) }

// connect carries the exec session while the instance is attached here. Only its first attempt can start the command.
func (e *execution) connect(ctx context.Context, start bool) {
	for ; ; start = false {
		open := &execpb.Open{
			SessionId: e.run.GetExecution().GetSessionId(), InstanceId: e.run.GetInstanceId(),
			Argv: e.run.GetExecution().GetSpec().GetCommand(), WaitForBackground: true,
		}
		if !start {
			open.Resume = e.output.resume()
		}
		attempt, cancel := context.WithCancel(ctx)
		reached, err := e.node.Carry(attempt, open, &client{execution: e, ctx: attempt, start: start, closing: e.stopping})
		cancel()
		if start && !reached {
			e.end(&commandpb.ScheduleReport{State: schedulepb.State_STATE_PENDING})
			return
		}
		if err == nil || task.Sleep(ctx, lookEvery) != nil || !e.node.Attached(e.run.GetInstanceId()) {
			return
		}
	}
}

// end passes a result on to follow.
func (e *execution) end(report *commandpb.ScheduleReport) {
	select {
	case e.result <- report:
	default:
	}
}

// exited returns the result of a command that has ended. Closed says that it was asked to.
func (e *execution) exited(code int32, closed bool) *commandpb.ScheduleReport {
	report := &commandpb.ScheduleReport{State: schedulepb.State_STATE_SUCCEEDED, ExitCode: &code}
	switch {
	case closed:
		if report.State = e.stopped; e.stopped == schedulepb.State_STATE_TIMED_OUT {
			report.Reason = "its timeout is " + amount.Span(e.run.GetExecution().GetSpec().GetTimeout().AsDuration())
		}
	case code != 0:
		report.State, report.Reason = schedulepb.State_STATE_FAILED, fmt.Sprintf("exit code %d", code)
	}
	return report
}

// record records the result, however long that takes. A cluster that is full gets it without the output.
func (e *execution) record(ctx context.Context, report *commandpb.ScheduleReport) error {
	report.Reason = shorten.Prefix(report.GetReason(), maxReason)
	if app := e.run.GetApp(); report.GetState().Failure() {
		e.node.Logger.Warn("a scheduled command has not succeeded", "project", app.GetProject(), "app", app.GetApp(), "workspace", app.GetWorkspace(),
			"schedule", e.run.GetName(), "run", e.run.GetSequence(), "state", report.GetState().Text(), "reason", report.GetReason())
	}
	kind := e.complete(report)
	err := e.node.insist(ctx, kind)
	if errs.Is(err, errs.Exhausted) {
		report.Output.Tail = nil
		err = e.node.insist(ctx, kind)
	}
	return err
}

// saveOutput records the output now and then, for users and for the next node.
func (e *execution) saveOutput(ctx context.Context) {
	saved := e.run.GetOutput().Total()
	for task.Sleep(ctx, min(max(e.age()/10, minSave), maxSave)) == nil {
		kind := e.complete(&commandpb.ScheduleReport{State: schedulepb.State_STATE_RUNNING})
		if total := kind.ScheduleReport.GetOutput().Total(); total > saved && e.node.apply(ctx, kind) == nil {
			saved = total
		}
	}
}

// complete adds to a report what all reports of this execution have.
func (e *execution) complete(report *commandpb.ScheduleReport) *commandpb.Command_ScheduleReport {
	report.Id, report.SessionId, report.Output = e.run.GetId(), e.run.GetExecution().GetSessionId(), e.output.kept()
	return &commandpb.Command_ScheduleReport{ScheduleReport: report}
}
