// Package jobs schedules jobs on the leader: it assigns queued jobs to runners,
// keeps the leases of running ones, ends attempts whose lease has expired, and
// prunes old rows.
//
// It must not know how commands reach the cluster nor what a job does. It reads
// runners and jobs from the state. Only the leases are in its memory: a new leader
// starts all of them again.
package jobs

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
)

// Sealer seals the credentials of attempts; internal/seal's Keyring is one.
type Sealer interface {
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
}

// Config configures the task. Zero values stand for the defaults.
type Config struct {
	Store  *state.Store
	Sealer Sealer
	Logger hclog.Logger

	Lease        time.Duration // how long a runner may work without a renewal; 15 s
	Margin       time.Duration // how much longer the leader waits; 2 s
	PruneEvery   time.Duration // 1 min
	JobsKeep     uint32        // ended jobs kept; 1,000
	SessionsKeep uint32        // records of exec sessions kept; 10,000
	InstanceAge  time.Duration // how long rows of ended instances and runners are kept; 1 h
	// OperationsKeep is how many old builds, deployments and releases of an app in a workspace
	// are kept; 100.
	OperationsKeep uint32
}

const (
	maxInflight = 256             // commands at a time
	retryPause  = time.Second     // after a failure that is not a refusal
	maxWait     = 5 * time.Minute // without a change or an expired lease
)

func (c Config) withDefaults() Config {
	c.Lease = cmp.Or(c.Lease, protocol.JobLease)
	c.Margin = cmp.Or(c.Margin, protocol.JobLeaseMargin)
	c.PruneEvery = cmp.Or(c.PruneEvery, time.Minute)
	c.InstanceAge = cmp.Or(c.InstanceAge, time.Hour)
	c.JobsKeep = cmp.Or(c.JobsKeep, 1000)
	c.SessionsKeep = cmp.Or(c.SessionsKeep, 10_000)
	c.OperationsKeep = cmp.Or(c.OperationsKeep, 100)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// Jobs is the task. Every node has one, and the leader runs it.
type Jobs struct {
	config Config
	leases *leases
}

// New returns the task of one node.
func New(config Config) *Jobs {
	config = config.withDefaults()
	return &Jobs{config: config, leases: newLeases(config.Store, config.Lease+config.Margin)}
}

// Run works as the leader until ctx ends. It is called once per term, never
// twice at a time.
func (j *Jobs) Run(ctx context.Context, lead leader.Term) error {
	j.leases.start()
	defer j.leases.stop()
	return task.Run(ctx,
		func(ctx context.Context) error { return j.match(ctx, lead) },
		func(ctx context.Context) error { return j.prune(ctx, lead) },
	)
}

// Renew renews the leases of attempts that are still current and reports for each
// whether it did. It returns nil, which says nothing about any attempt, if this
// node is not the leader or lags behind the caller for longer than a second.
func (j *Jobs) Renew(ctx context.Context, renewals []*nodepb.Renewal) []bool {
	if !j.leases.isLeading() || !j.leases.awaitAttempts(ctx, renewals) {
		return nil
	}
	return j.leases.renew(renewals, time.Now())
}

// match assigns jobs and expires attempts whenever something changes. It does not
// wait until its commands are answered.
func (j *Jobs) match(ctx context.Context, lead leader.Term) error {
	f := newInflight(lead, j.config.Sealer, j.config.Logger)
	defer f.wait()
	for {
		assigning := f.assignments() // before the state is read, so that none is missing from both
		watch := state.NewWatchSet()
		watch.Also(f.done)
		tx := j.config.Store.Read().Watch(watch)
		running := tx.Jobs(inState(jobpb.State_STATE_RUNNING))
		next := j.leases.sync(tx, running, time.Now())
		for _, end := range j.leases.expired(tx, time.Now()) {
			j.expire(ctx, f, end)
		}
		free := freeSlots(tx, running, assigning)
		free.silent = j.leases.silentRunners(tx)
		for _, a := range assign(tx.QueuedJobs(), free, newOperations(running, assigning), assigning) {
			f.assign(ctx, a)
		}
		wait := maxWait
		if next > 0 {
			wait = min(wait, next)
		}
		watch.WaitTimeout(ctx, wait)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// expire ends an attempt whose lease has expired.
func (j *Jobs) expire(ctx context.Context, f *inflight, end *commandpb.JobExpire) {
	fence := end.GetFence()
	if f.start(ctx, fence.GetJobId(), assignment{}, &commandpb.Command{Kind: &commandpb.Command_JobExpire{JobExpire: end}}) {
		j.config.Logger.Warn("lease expired", "job", fence.GetJobId(), "attempt", fence.GetAttempt(), "reason", end.GetReason())
	}
}
