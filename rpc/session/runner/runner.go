// Package runner is the registry of the runners that are attached to this node:
// it hands them their jobs, keeps the output of what they work on, renews their
// leases, and records them in the replicated state. Runners keep working without
// a quorum.
//
// It must not know gRPC servers, Raft or other nodes, nor what a job does.
package runner

import (
	"cmp"
	"context"
	"sync"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/headtail"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/session/attach"
)

// Config is what a registry of runners needs. Zero durations and sizes mean the
// defaults.
type Config struct {
	Node attach.Node
	// RenewLeases asks the leader, and returns for each renewal whether it was granted. After
	// an error nothing is known about any renewal.
	RenewLeases func(ctx context.Context, renewals []*nodepb.Renewal) ([]bool, error)
	// Open opens the sealed values of variables, which a runner gets with a job.
	Open func(envelope, aad []byte) ([]byte, error)
	// Seal seals the tokens in the output of a job.
	Seal func(plaintext, aad []byte, salt string) ([]byte, error)

	// Lease is how long a runner may work on an attempt without renewing it. Default: 15 s.
	Lease time.Duration
	// OutputBytes bounds the output that is kept of one attempt. Default: 1 MiB.
	OutputBytes int
	// IdleTimeout is how long a stream may be silent. It is ended up to an eighth later. Default: 45 s.
	IdleTimeout time.Duration
	// Heartbeat is the time between heartbeats on a quiet output stream. Default: 15 s.
	Heartbeat time.Duration
}

func (c Config) withDefaults() Config {
	c.Node = c.Node.WithDefaults()
	c.Lease = cmp.Or(c.Lease, protocol.JobLease)
	c.OutputBytes = cmp.Or(c.OutputBytes, 1<<20)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, protocol.StreamIdleTimeout)
	c.Heartbeat = cmp.Or(c.Heartbeat, protocol.Heartbeat)
	return c
}

// maxSlots bounds the jobs that one runner works on at a time.
const maxSlots = 256

// Registry is the registry of the runners attached to this node.
type Registry struct {
	cfg      Config
	life     *attach.Lifetime
	streams  *attach.Streams[*attachment]
	recorder *attach.Recorder
	attached chan struct{} // holds a token when a runner has attached
	renewing chan struct{} // holds a token while renewals wait

	mu       sync.Mutex
	outputs  map[workKey]*headtail.Buffer // the output of attempts that run on a runner here
	renewals map[*attachment]*runnerpb.Renew
}

// workKey identifies an attempt of a job.
type workKey struct {
	jobID   string
	attempt uint32
}

func keyOf(f *deploymentpb.Fence) workKey { return workKey{f.GetJobId(), f.GetAttempt()} }

func (key workKey) fence() *deploymentpb.Fence {
	return &deploymentpb.Fence{JobId: key.jobID, Attempt: key.attempt}
}

// New returns an empty registry. Run must be called, because it ends what the
// registry starts.
func New(cfg Config) *Registry {
	cfg = cfg.withDefaults()
	life := attach.NewLifetime(cfg.Node.Logger)
	return &Registry{
		cfg:      cfg,
		life:     life,
		streams:  attach.NewStreams[*attachment](),
		recorder: attach.NewRecorder(cfg.Node, life),
		attached: make(chan struct{}, 1),
		renewing: make(chan struct{}, 1),
		outputs:  map[workKey]*headtail.Buffer{},
		renewals: map[*attachment]*runnerpb.Renew{},
	}
}

// Run hands out jobs and renews leases until ctx ends. Then it ends every stream
// and waits for everything that the registry has started.
func (r *Registry) Run(ctx context.Context) error {
	defer r.life.Close()
	endIdle := func(ctx context.Context) error { return r.streams.EndIdle(ctx, r.cfg.IdleTimeout) }
	moveAway := func(ctx context.Context) error { return r.streams.MoveWhileDrained(ctx, r.cfg.Node, move) }
	return task.Run(ctx, r.handOut, r.reconcile, r.renew, moveAway, endIdle)
}

// move returns a function that asks a runner to move to one of the servers.
func move(reason string) func(s *attachment, servers []string) {
	return func(s *attachment, servers []string) {
		s.push(&runnerpb.Down{Kind: &runnerpb.Down_Move{Move: &runnerpb.Move{Reason: reason, ServerAddrs: servers}}})
	}
}

// Send queues a message for a runner. It reports false if the runner is not attached here or its queue is full.
func (r *Registry) Send(runnerID string, message *runnerpb.Down) bool {
	s := r.streams.Get(runnerID)
	return s != nil && s.out.push(message) == nil
}

// Attached returns how many runners are attached now.
func (r *Registry) Attached() int { return r.streams.Len() }

// Drain refuses new runners, asks the attached ones to move to the other servers,
// and waits until they have left or ctx ends. It returns how many are left.
func (r *Registry) Drain(ctx context.Context) int {
	return r.streams.Drain(ctx, r.cfg.Node.OtherServers(), move("node is shutting down"))
}
