// Package schedules runs the commands of apps' schedules. The leader adds a run when it is due. The home node of an
// instance claims it, and carries its exec session; if the instance moves, its next home takes that over. So a run does
// not depend on the leader once it has started, and needs no runner.
//
// It must not know how commands reach the cluster.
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
	maxWait  = 30 * time.Second // while there are schedules: the cluster's time may jump
	idleWait = time.Hour
	// awayLimit is how long an instance may be without a node. By then its entrypoint has noticed that, and killed the command.
	awayLimit = protocol.NodeIdleTimeout + 2*protocol.ExecResumeTimeout
	// reportWait is how long a result may be on its way after the end of the instance.
	reportWait = 2 * time.Second
)

// Scheduler is the task of the leader. Every node has one.
type Scheduler leader.Loop

// Run works as the leader until ctx ends.
func (s Scheduler) Run(ctx context.Context, lead leader.Term) error {
	return leader.Loop(s).Run(ctx, lead, (&planner{}).plan)
}

// planner finds what is due.
type planner struct {
	// parsed has the times of the schedules, by expression and zone, because reading a zone is slow.
	parsed map[[2]string]*cron.Times
}

// plan is a leader.Plan. It adds runs, and ends those that no node will end.
func (p *planner) plan(tx *state.Tx, now time.Time) (due []commandpb.Kind, wait time.Duration) {
	wait = idleWait
	reached := func(at time.Time) bool {
		wait = min(wait, at.Sub(now), maxWait)
		return !at.After(now)
	}
	for _, run := range tx.ActiveRuns(nil, "") {
		if at, report := expiry(tx, run); reached(at) {
			due = append(due, &commandpb.Command_ScheduleReport{ScheduleReport: report})
		}
	}
	known := p.parsed
	p.parsed = map[[2]string]*cron.Times{}
	for _, s := range tx.Schedules(nil) {
		key := [2]string{s.GetSpec().GetCron(), s.GetSpec().GetTimeZone()}
		times := known[key]
		if times == nil {
			var err error
			if times, err = cron.Parse(key[0], key[1]); err != nil {
				continue // a zone that this node lacks; its list of schedules says so
			}
		}
		p.parsed[key] = times
		if next := times.Next(s.GetHandledUntil().AsTime()); !next.IsZero() && reached(next) {
			due = append(due, &commandpb.Command_ScheduleDue{ScheduleDue: newest(s, times, next, now)})
		}
	}
	return due, wait
}

// newest returns the command for the last time of a schedule from first until now. It does not look at times that are
// too long ago for any run.
func newest(s *schedulepb.Schedule, times *cron.Times, first, now time.Time) *commandpb.ScheduleDue {
	from, last, missed := first, first, uint32(0)
	if oldest := now.Add(-deploymentpb.MaxScheduleTime); oldest.After(from) {
		from = oldest
	}
	for at := times.Next(from); !at.IsZero() && !at.After(now); at = times.Next(at) {
		last, missed = at, missed+1
	}
	return &commandpb.ScheduleDue{
		App: s.GetApp(), Name: s.GetSpec().GetName(), Id: ids.At(now), DueAt: timestamppb.New(last), Missed: missed, Until: timestamppb.New(now),
	}
}

// expiry returns when a run is given up unless something changes, and the report for that.
func expiry(tx *state.Tx, run *schedulepb.Run) (time.Time, *commandpb.ScheduleReport) {
	report := &commandpb.ScheduleReport{Id: run.GetId(), SessionId: run.GetExecution().GetSessionId(), State: schedulepb.State_STATE_LOST}
	if run.GetState() == schedulepb.State_STATE_PENDING {
		report.State = schedulepb.State_STATE_MISSED
		return run.GetDueAt().AsTime().Add(tx.Schedule(run.GetApp(), run.GetName()).GetSpec().GetStartWithin().AsDuration()), report
	}
	instance := tx.Instance(run.GetInstanceId())
	switch instance.GetState() {
	case deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
		report.Reason = "its instance did not report a result after the timeout"
		return run.GetStartedAt().AsTime().Add(run.GetExecution().GetSpec().GetTimeout().AsDuration() + awayLimit), report
	case deploymentpb.InstanceState_INSTANCE_STATE_DETACHED, deploymentpb.InstanceState_INSTANCE_STATE_LOST:
		report.Reason = "lost contact with its instance"
		return instance.GetChangedAt().AsTime().Add(awayLimit), report
	}
	report.Reason = fmt.Sprintf("its instance of v%d ended first", run.GetDeploymentSequence())
	return instance.GetChangedAt().AsTime().Add(reportWait), report
}
