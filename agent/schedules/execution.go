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
	// The output is saved in the state after a tenth of the time that the command has run, within these bounds.
	minSave = 500 * time.Millisecond
	maxSave = 30 * time.Second

	maxReason = 512 // bytes
)

// execution is this node's part of a run.
type execution struct {
	node   Node
	run    *schedulepb.Run // the run as it was when this node began to work on it
	output *output

	stopOnce sync.Once
	stopping chan struct{}    // closed when the command is to end
	stopped  schedulepb.State // why the command is to end; set before stopping is closed

	result   chan *commandpb.ScheduleReport // receives the first result; later results are dropped
	recorded chan struct{}                  // closed when the state has the result
}

func newExecution(n Node, run *schedulepb.Run) *execution {
	return &execution{
		node:     n,
		run:      run,
		output:   newOutput(run.GetOutput()),
		stopping: make(chan struct{}),
		result:   make(chan *commandpb.ScheduleReport, 1),
		recorded: make(chan struct{}),
	}
}

// follow starts or resumes the command and records its result, unless the instance leaves first.
func (e *execution) follow(ctx context.Context, start bool) error {
	ctx, cancel := context.WithCancel(ctx)
	var parts task.WaitGroup
	defer parts.Wait()
	defer cancel()
	disconnected := make(chan struct{})
	parts.Go(func() {
		defer close(disconnected)
		e.connect(ctx, start)
	})
	parts.Go(func() { e.saveOutput(ctx) })
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case report := <-e.result:
			if err := e.record(ctx, report); err != nil {
				return err
			}
			close(e.recorded)
			<-disconnected
			return nil
		case <-disconnected:
			if len(e.result) == 0 {
				return nil
			}
		case <-tick.C:
			e.check(cancel)
		}
	}
}

// check ends the command if a user has stopped the run or its timeout has passed. If the cluster has given
// the run up, check calls abandon, and the entrypoint then kills the command.
func (e *execution) check(abandon func()) {
	stop := func(why schedulepb.State) {
		e.stopOnce.Do(func() {
			e.stopped = why
			close(e.stopping)
		})
	}
	row := e.node.Store.Read().ScheduleRun(e.run.GetId())
	switch {
	case !runsInSession(row, e.run.GetExecution().GetSessionId()):
		abandon()
	case row.GetStopRequested():
		stop(schedulepb.State_STATE_STOPPED)
	case e.age() > e.run.GetExecution().GetSpec().GetTimeout().AsDuration():
		stop(schedulepb.State_STATE_TIMED_OUT)
	}
}

// runsInSession reports whether a run is running, and in the given exec session.
func runsInSession(run *schedulepb.Run, sessionID string) bool {
	return run.GetState() == schedulepb.State_STATE_RUNNING && run.GetExecution().GetSessionId() == sessionID
}

func (e *execution) age() time.Duration { return e.node.Now().Sub(e.run.GetStartedAt().AsTime()) }

// connect carries the exec session while the instance is attached to this node. Only its first attempt can
// start the command. Later attempts resume the session.
func (e *execution) connect(ctx context.Context, start bool) {
	for {
		open := &execpb.Open{
			SessionId:         e.run.GetExecution().GetSessionId(),
			InstanceId:        e.run.GetInstanceId(),
			Argv:              e.run.GetExecution().GetSpec().GetCommand(),
			WaitForBackground: true,
		}
		if !start {
			open.Resume = e.output.resume()
		}
		attempt, cancel := context.WithCancel(ctx)
		conn := &client{execution: e, ctx: attempt, start: start, closing: e.stopping}
		reached, err := e.node.Carry(attempt, open, conn)
		cancel()
		if start && !reached {
			// The command has certainly not started, so the run can be claimed again.
			e.end(&commandpb.ScheduleReport{State: schedulepb.State_STATE_PENDING})
			return
		}
		if err == nil {
			return
		}
		if task.Sleep(ctx, checkInterval) != nil || !e.node.Attached(e.run.GetInstanceId()) {
			return
		}
		start = false
	}
}

// end passes a result on to follow.
func (e *execution) end(report *commandpb.ScheduleReport) {
	select {
	case e.result <- report:
	default:
	}
}

// exited returns the result of a command that has ended.
func (e *execution) exited(code int32, askedToEnd bool) *commandpb.ScheduleReport {
	report := &commandpb.ScheduleReport{State: schedulepb.State_STATE_SUCCEEDED, ExitCode: &code}
	switch {
	case askedToEnd:
		report.State = e.stopped
		if e.stopped == schedulepb.State_STATE_TIMED_OUT {
			report.Reason = "its timeout is " + amount.Span(e.run.GetExecution().GetSpec().GetTimeout().AsDuration())
		}
	case code != 0:
		report.State = schedulepb.State_STATE_FAILED
		report.Reason = fmt.Sprintf("exit code %d", code)
	}
	return report
}

// record records the result, however long that takes. If the state is full, it records the result without the output.
func (e *execution) record(ctx context.Context, report *commandpb.ScheduleReport) error {
	report.Reason = shorten.Prefix(report.GetReason(), maxReason)
	if report.GetState().Failure() {
		app := e.run.GetApp()
		e.node.Logger.Warn("a scheduled command has not succeeded",
			"project", app.GetProject(),
			"app", app.GetApp(),
			"workspace", app.GetWorkspace(),
			"schedule", e.run.GetName(),
			"run", e.run.GetSequence(),
			"state", report.GetState().Text(),
			"reason", report.GetReason(),
		)
	}
	kind := e.complete(report)
	err := e.node.applyUntilAnswered(ctx, kind)
	if errs.Is(err, errs.Exhausted) {
		report.Output.Tail = nil
		err = e.node.applyUntilAnswered(ctx, kind)
	}
	return err
}

// saveOutput records the output now and then, for users and for the next node.
func (e *execution) saveOutput(ctx context.Context) {
	saved := e.run.GetOutput().Total()
	for {
		pause := min(max(e.age()/10, minSave), maxSave)
		if task.Sleep(ctx, pause) != nil {
			return
		}
		kind := e.complete(&commandpb.ScheduleReport{State: schedulepb.State_STATE_RUNNING})
		total := kind.ScheduleReport.GetOutput().Total()
		if total <= saved {
			continue
		}
		if err := e.node.apply(ctx, kind); err == nil {
			saved = total
		}
	}
}

// complete adds the run, the session and the output to a report, and returns the report as a command.
func (e *execution) complete(report *commandpb.ScheduleReport) *commandpb.Command_ScheduleReport {
	report.Id = e.run.GetId()
	report.SessionId = e.run.GetExecution().GetSessionId()
	report.Output = e.output.kept()
	return &commandpb.Command_ScheduleReport{ScheduleReport: report}
}
