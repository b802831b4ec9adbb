// Package jobs schedules jobs on the leader: it assigns queued jobs to runners,
// keeps the leases of running ones, ends attempts whose lease has expired, and
// prunes old rows.
//
// It must not know how commands reach the cluster nor what a job does. It reads
// runners and jobs from the state. Only the leases are in its memory, so a new leader
// gives every running job a new lease.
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

// Sealer seals the credentials of attempts. The Keyring of internal/seal implements it.
type Sealer interface {
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
}

// Config configures the task. Zero values stand for the defaults.
type Config struct {
	Store  *state.Store
	Sealer Sealer
	Logger hclog.Logger

	Lease        time.Duration // how long a runner may work without a renewal; 15 s
	Margin       time.Duration // how long after a lease's end the leader ends the attempt; 2 s
	PruneEvery   time.Duration // how often old rows are removed; 1 min
	JobsKeep     uint32        // how many ended jobs are kept; 1,000
	SessionsKeep uint32        // how many records of exec sessions are kept; 10,000
	InstanceAge  time.Duration // how long rows of ended instances and runners are kept; 1 h
	// OperationsKeep is how many old builds, deployments and releases of an app in a workspace
	// are kept; 100.
	OperationsKeep uint32
}

const (
	maxInflight = 256             // unanswered commands at a time
	retryPause  = time.Second     // the pause after a failure that is not a refusal
	maxWait     = 5 * time.Minute // the longest time between two reads of the state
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
func (j *Jobs) Run(ctx context.Context, term leader.Term) error {
	j.BeginTerm()
	defer j.leases.stop()
	return task.Run(ctx,
		func(ctx context.Context) error { return j.match(ctx, term) },
		func(ctx context.Context) error { return j.prune(ctx, term) },
	)
}

// BeginTerm forgets all leases, and lets Plan and Renew grant new ones. Run calls it.
func (j *Jobs) BeginTerm() { j.leases.start() }

// Renew renews the leases of attempts that are still current, and reports for each renewal
// whether it was granted. It returns nil, which says nothing about any attempt, if this
// node is not the leader or lags behind the caller for longer than a second.
func (j *Jobs) Renew(ctx context.Context, renewals []*nodepb.Renewal) []bool {
	if !j.leases.isLeading() || !j.leases.awaitAttempts(ctx, renewals) {
		return nil
	}
	return j.leases.renew(renewals, time.Now())
}

// match assigns jobs and expires attempts whenever something changes. It does not
// wait until its commands are answered.
func (j *Jobs) match(ctx context.Context, term leader.Term) error {
	commands := newInflight(term, j.config.Sealer, j.config.Logger)
	defer commands.wait()
	for {
		// The assignments in flight are read before the state. In the other order, an assignment that is
		// answered between the two reads would be missing from both.
		assigning := commands.assignments()
		watch := state.NewWatchSet()
		watch.Also(commands.done)
		expired, selected, wait := j.Plan(j.config.Store.Read().Watch(watch), assigning)
		for _, end := range expired {
			j.expire(ctx, commands, end)
		}
		for _, a := range selected {
			commands.assign(ctx, a)
		}
		watch.WaitTimeout(ctx, wait)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// Plan returns the attempts whose leases have expired, the jobs that can be assigned now, and how long nothing else
// will be due unless the state changes. Assigning has the unanswered assignments, by job ID.
func (j *Jobs) Plan(tx *state.Tx, assigning map[string]Assignment) ([]*commandpb.JobExpire, []Assignment, time.Duration) {
	running := tx.Jobs(inState(jobpb.State_STATE_RUNNING))
	nextExpiry := j.leases.sync(tx, running, time.Now())
	expired := j.leases.expired(tx, time.Now())

	free := freeSlots(tx, running, assigning)
	free.silent = j.leases.silentRunners(tx)
	selected := assignWithoutSlots(free, assigning)
	selected = append(selected, assign(tx.QueuedJobs(), free, newOperations(running, assigning), assigning)...)
	return expired, selected, min(cmp.Or(nextExpiry, maxWait), maxWait)
}

// expire ends an attempt whose lease has expired.
func (j *Jobs) expire(ctx context.Context, commands *inflight, end *commandpb.JobExpire) {
	fence := end.GetFence()
	cmd := &commandpb.Command{Kind: &commandpb.Command_JobExpire{JobExpire: end}}
	if commands.start(ctx, fence.GetJobId(), Assignment{}, cmd) {
		j.config.Logger.Warn("lease expired",
			"job", fence.GetJobId(), "attempt", fence.GetAttempt(), "reason", end.GetReason())
	}
}
