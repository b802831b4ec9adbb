// Package schedules runs the scheduled commands of apps. The leader adds a run when it is due. The home node of an
// instance claims the run and carries its exec session. If the instance moves, its next home node takes the session
// over. So a run does not depend on the leader once it has started, and needs no runner.
//
// It must not know how commands reach the cluster.
//
// Each run starts at most once, which fsm.scheduleDue and fsm.scheduleClaim ensure.
package schedules

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
	"waypoint/fsm/state"
	"waypoint/internal/cron"
	"waypoint/internal/ids"
	"waypoint/protocol"
)

const (
	// maxWait is the longest time between two plans while there are schedules, because the cluster's time may jump.
	maxWait = 30 * time.Second
	// idleWait is the time between two plans while nothing is ahead.
	idleWait = time.Hour
	// awayLimit is how long an instance may be without a node before its run counts as lost. By then its
	// entrypoint has noticed the lost connection and killed the command.
	awayLimit = protocol.NodeIdleTimeout + 2*protocol.ExecResumeTimeout
	// reportWait is how long a result may be on its way after the end of the instance.
	reportWait = 2 * time.Second
)

// Scheduler is the task. Every node has one, and the leader runs it. It has the fields of a leader.Loop.
type Scheduler leader.Loop

// Run works as the leader until ctx ends.
func (s Scheduler) Run(ctx context.Context, term leader.Term) error {
	return leader.Loop(s).Run(ctx, term, (&planner{}).plan)
}

// planner finds what is due.
type planner struct {
	// parsed caches the parsed schedules, because reading a time zone is slow.
	parsed map[cronKey]*cron.Times
}

type cronKey struct{ expression, timeZone string }

// plan is a leader.Plan. It adds the runs that are due, and ends the runs that no node will end.
func (p *planner) plan(tx *state.Tx, now time.Time) (due []commandpb.Kind, wait time.Duration) {
	wait = idleWait
	// reached reports whether a time has come, and shortens the wait so that it ends by that time.
	reached := func(at time.Time) bool {
		wait = min(wait, at.Sub(now), maxWait)
		return !at.After(now)
	}
	for _, run := range tx.ActiveRuns(nil, "") {
		expiresAt, report := expiry(tx, run)
		if !tx.RunIsHeld(run) && reached(expiresAt) {
			due = append(due, &commandpb.Command_ScheduleReport{ScheduleReport: report})
		}
	}
	known := p.parsed
	p.parsed = map[cronKey]*cron.Times{}
	for _, schedule := range tx.Schedules(nil) {
		if !tx.RunsByClock(schedule) {
			continue
		}
		key := cronKey{schedule.GetSpec().GetCron(), schedule.GetSpec().GetTimeZone()}
		times := known[key]
		if times == nil {
			var err error
			if times, err = cron.Parse(key.expression, key.timeZone); err != nil {
				continue // This node lacks the time zone. Users see the error when they list the schedules.
			}
		}
		p.parsed[key] = times
		next := times.Next(schedule.GetHandledUntil().AsTime())
		if !next.IsZero() && reached(next) {
			due = append(due, &commandpb.Command_ScheduleDue{ScheduleDue: latestDue(schedule, times, next, now)})
		}
	}
	return due, wait
}

// latestDue returns the command for the latest time of a schedule between first and now. The earlier times count
// as missed. Times that are too long ago for any run to start are not counted.
func latestDue(s *schedulepb.Schedule, times *cron.Times, first, now time.Time) *commandpb.ScheduleDue {
	from := first
	if oldest := now.Add(-deploymentpb.MaxScheduleTime); oldest.After(from) {
		from = oldest
	}
	latest := first
	var missed uint32
	for at := times.Next(from); !at.IsZero() && !at.After(now); at = times.Next(at) {
		latest = at
		missed++
	}
	return &commandpb.ScheduleDue{
		App:    s.GetApp(),
		Name:   s.GetSpec().GetName(),
		Id:     ids.At(now),
		DueAt:  timestamppb.New(latest),
		Missed: missed,
		Until:  timestamppb.New(now),
	}
}

// expiry returns the time at which a run is given up unless the state changes, and the report that gives it up.
func expiry(tx *state.Tx, run *schedulepb.Run) (time.Time, *commandpb.ScheduleReport) {
	report := &commandpb.ScheduleReport{
		Id:        run.GetId(),
		SessionId: run.GetExecution().GetSessionId(),
		State:     schedulepb.State_STATE_LOST,
	}
	if run.GetState() == schedulepb.State_STATE_PENDING {
		report.State = schedulepb.State_STATE_MISSED
		return tx.StartDeadline(run), report
	}
	instance := tx.Instance(run.GetInstanceId())
	switch instance.GetState() {
	case deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
		report.Reason = "its instance did not report a result after the timeout"
		timeout := run.GetExecution().GetSpec().GetTimeout().AsDuration()
		return run.GetStartedAt().AsTime().Add(timeout + awayLimit), report
	case deploymentpb.InstanceState_INSTANCE_STATE_DETACHED, deploymentpb.InstanceState_INSTANCE_STATE_LOST:
		report.Reason = "lost contact with its instance"
		return instance.GetChangedAt().AsTime().Add(awayLimit), report
	}
	report.Reason = fmt.Sprintf("its instance of v%d ended first", run.GetDeploymentSequence())
	return instance.GetChangedAt().AsTime().Add(reportWait), report
}
