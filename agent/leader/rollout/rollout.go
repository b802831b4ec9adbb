// Package rollout does rolling restarts on the leader: when the instances of a
// deployment want to restart for a new configuration, it grants restarts so that
// only a share of them is unavailable at a time. It stops granting when instances
// do not come back from their restart.
//
// It must not know how commands reach the cluster nor how instances get their
// grants. Everything it knows is in the state, so that a new leader can continue.
package rollout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Timing says how long things may take. Zero values mean the defaults.
type Timing struct {
	// MinHealthy is how long the child of an instance must have run to count as available. The default is 3 s.
	MinHealthy time.Duration
	// Canary replaces MinHealthy for the first instances with a new configuration. The default is 10 s.
	Canary time.Duration
	// Deadline is how long an instance may take to come back from a restart. The default is 2 min. It is
	// raised for a deployment whose start timeout needs more.
	Deadline time.Duration
}

// Config configures the task.
type Config struct {
	Timing
	Store  *state.Store
	Now    func() time.Time // the cluster's time; default: time.Now
	Logger hclog.Logger
}

const (
	debounce   = 50 * time.Millisecond // the shortest time between two reads of the state
	retryPause = time.Second           // the pause after a failure that is not a refusal

	// startMargin is the time that the previous child may take to end. An instance may take this margin
	// plus its start timeout to come back.
	startMargin = 30 * time.Second
)

func (c Config) withDefaults() Config {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.MinHealthy = cmp.Or(c.MinHealthy, 3*time.Second)
	c.Canary = cmp.Or(c.Canary, 10*time.Second)
	c.Deadline = cmp.Or(c.Deadline, 2*time.Minute)
	return c
}

// Rollout is the task. Every node has one, and the leader runs it.
type Rollout struct {
	config Config
	logged map[string]progress // by deployment
}

// progress is what the log says about the rollout of a deployment.
type progress struct {
	wanted        string    // the configurations that instances wait for
	failed        string    // the wanted configurations that have stopped the rollout
	blocked       time.Time // since when no restart can be granted although none has failed; zero if not blocked
	blockedLogged bool
}

// New returns the task of one node.
func New(config Config) *Rollout { return &Rollout{config: config.withDefaults()} }

// Run works as the leader until ctx ends. It is called once per term, never
// twice at a time. It sleeps while no instance wants to restart.
func (r *Rollout) Run(ctx context.Context, term leader.Term) error {
	r.logged = map[string]progress{}
	for {
		watch := state.NewWatchSet()
		tx := r.config.Store.Read().Watch(watch)
		cmds, next := r.plan(tx, r.now(tx))
		if !r.applyAll(ctx, term, cmds) {
			next = retryPause
		}
		if err := task.Sleep(ctx, debounce); err != nil {
			return err
		}
		if next <= 0 {
			next = state.NoTimeout
		}
		watch.WaitTimeout(ctx, next)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// now returns the time that a log entry would get now, which is never before the time of the last entry.
func (r *Rollout) now(tx *state.Tx) time.Time {
	now := r.config.Now()
	if last := tx.Meta().Time; last.After(now) {
		return last
	}
	return now
}

// plan returns the commands to apply now, and the time after which to plan again even if nothing
// changes. A time of 0 means never.
func (r *Rollout) plan(tx *state.Tx, now time.Time) (cmds []*commandpb.Command, next time.Duration) {
	wanting := tx.DeploymentsWantingRestarts()
	for _, id := range wanting {
		deployment := tx.Deployment(id)
		if deployment == nil || deployment.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			continue
		}
		timing := r.config.Timing
		timing.Deadline = max(timing.Deadline, deployment.GetService().GetStartTimeout().AsDuration()+startMargin)
		s := newStatus(tx.InstancesOfDeployment(id), now, timing)
		policy := tx.ConfigPolicy(deployment.GetApp().GetProject(), deployment.GetApp().GetApp())
		selected := s.selectInstances(func(size int) int { return state.MaxUnavailable(policy, size) })
		r.log(deployment, s, len(selected))
		cmds = append(cmds, grants(id, selected)...)
		if s.next > 0 && (next == 0 || s.next < next) {
			next = s.next
		}
	}
	for id := range r.logged {
		if !slices.Contains(wanting, id) {
			delete(r.logged, id)
		}
	}
	return cmds, next
}

// grants returns the commands that grant the instances their restart.
func grants(deploymentID string, instances []*deploymentpb.Instance) []*commandpb.Command {
	var cmds []*commandpb.Command
	for batch := range slices.Chunk(instances, state.MaxRestartGrants) {
		grant := &commandpb.RestartGrant{DeploymentId: deploymentID}
		for _, instance := range batch {
			grant.Instances = append(grant.Instances, &commandpb.RestartGrant_Instance{
				InstanceId: instance.GetId(),
				Starts:     instance.GetChildStarts(),
				Config:     instance.GetRestartWanted(),
			})
		}
		cmds = append(cmds, &commandpb.Command{Kind: &commandpb.Command_RestartGrant{RestartGrant: grant}})
	}
	return cmds
}

// applyAll applies the commands and returns false if they should be retried. A
// refusal means that the state has changed since it was read.
func (r *Rollout) applyAll(ctx context.Context, term leader.Term, cmds []*commandpb.Command) bool {
	for _, cmd := range cmds {
		_, err := term.Apply(ctx, cmd)
		switch {
		case err == nil || errs.KindOf(err) == errs.NotFound:
		case ctx.Err() != nil:
			return false
		default:
			r.config.Logger.Warn("cannot grant restarts: retrying",
				"deployment", cmd.GetRestartGrant().GetDeploymentId(), "error", err)
			return false
		}
	}
	return true
}

// log logs once per configuration that instances restart, once that the rollout
// has stopped, and once that it has been blocked for a long time.
func (r *Rollout) log(d *deploymentpb.Deployment, s *status, granted int) {
	before, known := r.logged[d.GetId()]
	current := progress{wanted: names(s.wanted)}
	switch {
	case s.stopped(granted):
		current.failed = names(s.failedConfigs)
	case granted == 0:
		current.failed = before.failed
	}
	current.updateBlocked(before, s, granted)
	r.logged[d.GetId()] = current
	fields := []any{
		"deployment", d.GetId(),
		"project", d.GetApp().GetProject(),
		"app", d.GetApp().GetApp(),
		"workspace", d.GetApp().GetWorkspace(),
		"waiting", s.waiting(),
		"max_unavailable", s.budget,
	}
	startLogged := known && before.wanted == current.wanted
	switch {
	case current.failed != "" && current.failed != before.failed:
		r.config.Logger.Warn("rolling restart stopped: "+
			"instances that restarted with the new configuration did not come back. "+
			"It continues when the configuration changes or new instances have replaced them",
			append(fields, "missing", s.stuck+s.missing())...)
	case current.blockedLogged && !before.blockedLogged:
		r.config.Logger.Warn("rolling restart blocked: too many instances are unavailable. "+
			"Find out why they end (\"waypoint instance list -all\", the platform's events), or raise the limit "+
			"(\"waypoint config policy -max-unavailable\")",
			append(fields, "unavailable", s.unavailable, "since", current.blocked.UTC().Format(time.RFC3339))...)
	case current.failed == "" && !startLogged:
		r.config.Logger.Info("configuration changed: rolling restart started", fields...)
	}
}

// updateBlocked sets p.blocked and p.blockedLogged. A rollout is blocked while instances wait and no restart
// can be granted, although no restart has failed. It is logged once it has been blocked for Deadline.
func (p *progress) updateBlocked(before progress, s *status, granted int) {
	p.blockedLogged = before.blockedLogged && p.wanted == before.wanted
	if granted > 0 || s.waiting() == 0 || s.stopped(granted) {
		return
	}
	p.blocked = before.blocked
	if p.blocked.IsZero() {
		p.blocked = s.now
	}
	if !s.within(s.Deadline, p.blocked) {
		p.blockedLogged = true
	}
}
