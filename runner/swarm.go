package runner

import (
	"context"
	"sync/atomic"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/jobkind"
	"waypoint/internal/task"
	"waypoint/runner/job"
	"waypoint/runner/swarm"
)

const (
	// maxSwarmPause is the longest time between jobs about the swarm that do not succeed.
	maxSwarmPause = time.Hour
	// submitPause is the time after which a job that the cluster has not taken is submitted again.
	submitPause = time.Second
	// For demotionTime after its engine has ceased to manage, a runner looks after each demotionPause. The engine is
	// mostly back within seconds, and only managers get the jobs that move apps.
	demotionTime  = 30 * time.Second
	demotionPause = 2 * time.Second
	// enginePause is the time between two questions to an engine that a job waits for.
	enginePause = 250 * time.Millisecond
)

// swarmMember keeps the Docker engine of this machine in the cluster's swarm. It changes nothing itself, but queues
// jobs for its own runner, because the cluster runs only one such job at a time. The methods currentRole,
// helloChanged and mustCheck accept a nil receiver, for runners that leave their engine alone.
type swarmMember struct {
	*swarm.Member
	runner   *Runner
	role     atomic.Int32  // a runnerpb.SwarmRole
	changed  chan struct{} // has a value when the stream has to send another role, or another report on services
	jobEnded chan struct{} // has a value when a job about the swarm has ended
}

func newSwarmMember(r *Runner) *swarmMember {
	m := &swarmMember{runner: r, changed: make(chan struct{}, 1), jobEnded: make(chan struct{}, 1)}
	m.Member = swarm.New(*r.config.Swarm, r.config.Client.Conn(), m.servers)
	m.role.Store(int32(runnerpb.SwarmRole_SWARM_ROLE_NONE))
	return m
}

// servers returns the servers' addresses, beginning with the server that the runner is connected to.
func (m *swarmMember) servers() []string {
	return append([]string{m.runner.config.Client.Current()}, m.runner.serverAddrs()...)
}

func (m *swarmMember) currentRole() runnerpb.SwarmRole {
	if m == nil {
		return runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED
	}
	return runnerpb.SwarmRole(m.role.Load())
}

func (m *swarmMember) helloChanged() <-chan struct{} {
	if m == nil {
		return nil
	}
	return m.changed
}

// mustCheck reports whether a job needs this machine's engine as a manager, and could run on another machine instead.
// The role by which the cluster has chosen this runner is as old as the last look.
func (m *swarmMember) mustCheck(spec *jobpb.Spec) bool {
	isBound := spec.GetTarget().GetRunnerId() != "" || spec.GetTarget().GetHost() != ""
	isManager := m.currentRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	// Sites are down until a job without a slot has run, so it is best left where it can use the next leader at once.
	return isManager && !isBound && spec.ChangesInstances() && spec.NeedsSlot()
}

// awaitEngine waits until the engine reaches the swarm's leader, but no longer than the limit.
func (m *swarmMember) awaitEngine(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !m.Responds(ctx) {
		if task.Sleep(ctx, enginePause) != nil {
			return
		}
	}
}

// run checks the engine regularly until ctx ends, and queues a job when there is something to do.
func (m *swarmMember) run(ctx context.Context) {
	if !m.runner.awaitAttached(ctx) {
		return
	}
	tick := time.NewTicker(m.Interval())
	defer tick.Stop()
	pause := backoff.New(m.Interval(), maxSwarmPause)
	var lastJob string      // the ID of the job that was queued last
	var nextJobAt time.Time // when another job may be queued
	var loggedErr string    // the error that was logged last, so that it is not logged again and again
	var managedAt time.Time // when the engine was last seen as a manager
	for ctx.Err() == nil {
		var retry <-chan time.Time
		due, err := m.look(ctx)
		if m.currentRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER {
			managedAt = time.Now()
		} else if time.Since(managedAt) < m.Interval()+demotionTime {
			retry = time.After(demotionPause)
		}

		if err == nil && due && time.Now().After(nextJobAt) {
			var job string
			job, err = m.submit(ctx, lastJob)
			if job != lastJob {
				lastJob = job
				nextJobAt = time.Now().Add(pause.Next())
			}

			// A node welcomes a runner before the cluster has recorded it, and refuses its jobs until then.
			if err != nil {
				retry = time.After(submitPause)
			}
		}
		switch {
		case err != nil && err.Error() != loggedErr && ctx.Err() == nil:
			loggedErr = err.Error()
			m.runner.config.Logger.Warn("cannot look after the swarm of this machine's Docker engine, retrying",
				"error", err)
		case err == nil && !due:
			pause.Reset()
			loggedErr = ""
		}
		select {
		case <-tick.C:
		case <-retry:
		case <-m.jobEnded:
		case <-ctx.Done():
		}
	}
}

// look updates the role and reports whether there is something to do.
func (m *swarmMember) look(ctx context.Context) (due bool, err error) {
	role, due, err := m.Look(ctx)
	if m.role.Swap(int32(role)) != int32(role) {
		m.runner.config.Logger.Info("the role of this machine's Docker engine in the swarm has changed", "role", role)
		task.Wake(m.changed)
	}
	return due, err
}

// submit queues a job and returns its ID. If the last job has not ended, or after an error, it returns that job's ID.
func (m *swarmMember) submit(ctx context.Context, last string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, job.CallTimeout)
	defer cancel()
	jobs := jobpb.NewJobServiceClient(m.runner.config.Client.Conn())
	if last != "" {
		answer, err := jobs.Get(ctx, &jobpb.GetRequest{Id: last})
		if err != nil && !errs.Is(err, errs.NotFound) {
			return last, err
		}
		if err == nil && answer.GetJob().GetEndedAt() == nil {
			return last, nil
		}
	}
	spec := &jobpb.Spec{
		Operation:   jobpb.Operation_OPERATION_SWARM,
		Target:      &jobpb.Target{RunnerId: m.runner.id, Host: m.runner.config.Host},
		MaxAttempts: 1,
	}
	answer, err := jobs.Submit(ctx, &jobpb.SubmitRequest{Supersede: true, Spec: spec})
	if err != nil {
		return last, err
	}
	return answer.GetJob().GetId(), nil
}

// swarmStage runs a job about the swarm: it brings the swarm into order, or removes a lost machine.
type swarmStage struct{ *operation }

func (s swarmStage) run(ctx context.Context, work jobkind.Work) error {
	m := s.attempt.runner.swarm
	if m == nil {
		return errs.New(errs.Invalid, "this runner leaves its Docker engine alone: start it with -swarm")
	}
	defer task.Wake(m.jobEnded)
	return s.Stage("swarm", "", func() (string, error) {
		if removal, ok := work.(jobkind.RemoveFromSwarm); ok {
			return s.removeMachine(ctx, m.Member, removal.Machine, removal.Force)
		}
		return m.Run(ctx, s.Fence, s.Log)
	})
}
