// Package instance is the registry of the instances that are attached to this
// node: it keeps their log lines and figures, pushes configuration and restart grants to
// them, and records them in the replicated state. All of that but the record
// works without a quorum.
//
// It must not know gRPC servers, Raft or other nodes.
package instance

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/logs"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/usage"
)

// Config is what a registry of instances needs. Zero durations and sizes mean
// the defaults.
type Config struct {
	Node attach.Node
	// Open opens a sealed configuration value.
	Open func(envelope, aad []byte) ([]byte, error)
	// MemberConfig returns the configuration of the members of a database, which no variable of a user reaches.
	MemberConfig func(tx *state.Tx, database string) (*entrypointpb.Config, error)
	// Check checks an instance whose app runs. It returns nil if the instance is ready, a
	// *NotReadyError if it is not, and any other error if it could not be checked. Nil:
	// each is ready.
	Check func(ctx context.Context, instance *deploymentpb.Instance, service *deploymentpb.Service) error
	// Probe calls refused, some time later, if the port of an instance that is attached here
	// refuses connections. It costs less than Check. Nil: an instance without a health check
	// stays ready.
	Probe func(instanceID string, refused func(reason string)) error
	// Drain returns when an instance has no more requests, or they have taken too long;
	// default: at once. The state says that the instance restarts, but not that it is stopping.
	Drain func(ctx context.Context, instance *deploymentpb.Instance, stopping bool)
	// Collect gets each new log line, and must not block. It may be nil.
	Collect func(deploymentID, instanceID string, lines ...*logspb.Line)

	// SpareInstances are how many instances of a deployment may be attached here in addition to four times
	// the number that it declares; 1,000.
	SpareInstances int

	RingBytes   int           // kept log lines per instance, while LogBudget lasts; 16 MiB
	LogBudget   int64         // kept log lines of all instances; 64 MiB
	KeepRings   time.Duration // of instances that left; 1 hour
	IdleTimeout time.Duration // a stream without a message for so long, or an eighth longer, is ended; 45 s
	Heartbeat   time.Duration // between heartbeats on a quiet log stream; 15 s
	ProbeEvery  time.Duration // between probes; 10 s
	WorkerDelay time.Duration // a worker without a health check is ready when it has run for so long; 5 s
	Reconcile   time.Duration // pause before rows of this node are compared with its streams; 2 s
}

const (
	deploymentTimeout = time.Second // for a deployment's row to arrive here
	housekeeping      = time.Minute
)

func (c Config) withDefaults() Config {
	c.Node = c.Node.WithDefaults()
	if c.Drain == nil {
		c.Drain = func(context.Context, *deploymentpb.Instance, bool) {}
	}
	c.SpareInstances = cmp.Or(c.SpareInstances, 1000)
	c.RingBytes = cmp.Or(c.RingBytes, 16<<20)
	c.LogBudget = cmp.Or(c.LogBudget, 64<<20)
	c.KeepRings = cmp.Or(c.KeepRings, time.Hour)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, protocol.StreamIdleTimeout)
	c.Heartbeat = cmp.Or(c.Heartbeat, protocol.Heartbeat)
	c.ProbeEvery = cmp.Or(c.ProbeEvery, 10*time.Second)
	c.WorkerDelay = cmp.Or(c.WorkerDelay, 5*time.Second)
	c.Reconcile = cmp.Or(c.Reconcile, 2*time.Second)
	return c
}

// Registry is the registry of the instances attached to this node.
type Registry struct {
	Usage *usage.Store // the CPU and memory that instances report

	cfg      Config
	life     *attach.Lifetime
	streams  *attach.Streams[*attachment]
	recorder *attach.Recorder
	logBytes atomic.Int64  // in all rings together, or more
	received atomic.Uint64 // log lines
	dropped  atomic.Uint64 // log lines
	checker  *checker

	mu     sync.Mutex
	byID   map[string]*instance
	groups map[string]*group // by deployment id
	quotas map[string]*quota // by deployment id
}

// instance is a process known here, attached or not. Fields are guarded by
// Registry.mu; the ring guards itself.
type instance struct {
	id         string
	deployment string
	generation uint64 // newest seen
	ring       *logs.Ring
	left       time.Time     // when it left; zero: it is attached
	exited     bool          // its process has exited
	moved      chan struct{} // closed when it has attached again; nil: nobody waits
}

// endMoved ends the exec sessions that can be resumed over the instance's newer
// connection. The caller holds Registry.mu.
func (i *instance) endMoved() {
	if i.moved != nil {
		close(i.moved)
		i.moved = nil
	}
}

// New returns an empty registry. Run must be called, for it ends what the
// registry starts.
func New(cfg Config) *Registry {
	cfg = cfg.withDefaults()
	life := attach.NewLifetime(cfg.Node.Logger)
	r := &Registry{
		Usage:    usage.NewStore(cfg.Node.Now),
		cfg:      cfg,
		life:     life,
		streams:  attach.NewStreams[*attachment](),
		recorder: attach.NewRecorder(cfg.Node, life),
		byID:     map[string]*instance{},
		groups:   map[string]*group{},
		quotas:   map[string]*quota{},
	}
	r.checker = &checker{registry: r, slots: make(chan struct{}, maxChecks)}
	return r
}

// Run does the registry's housekeeping until ctx ends. Then it ends every stream
// and waits for everything that the registry has started.
func (r *Registry) Run(ctx context.Context) error {
	defer r.life.Close()
	return task.Run(ctx, r.reconcile, r.sendGrants, r.removeOldRings, r.moveWhileDrained, func(ctx context.Context) error {
		return r.streams.EndIdle(ctx, r.cfg.IdleTimeout)
	})
}

// moveWhileDrained asks instances to move to other nodes while this one is drained. One
// that reaches no other node stays.
func (r *Registry) moveWhileDrained(ctx context.Context) error {
	return r.cfg.Node.WhileDrained(ctx, func(since time.Time) {
		r.streams.MoveAway(since, time.Now(), r.cfg.Node.OtherServers(), move("node is drained"))
	})
}

// move returns a function that asks an instance to move to one of the servers.
func move(reason string) func(a *attachment, servers []string) {
	return func(a *attachment, servers []string) {
		a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Move{Move: &entrypointpb.Move{Reason: reason, ServerAddrs: servers}}})
	}
}

// removeOldRings removes the log lines of instances that left long ago, and old figures.
func (r *Registry) removeOldRings(ctx context.Context) error {
	ticker := time.NewTicker(housekeeping)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			r.removeLeftBefore(now.Add(-r.cfg.KeepRings))
			r.removeQuotas()
			tx := r.cfg.Node.Store.Read()
			r.Usage.Prune(func(app usage.App) bool { return tx.Project(app.Project) != nil })
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Row returns the row of an instance that is attached here as it will be once it
// is recorded, or nil. Without a quorum only this node knows it.
func (r *Registry) Row(id string) *deploymentpb.Instance {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.streams.Get(id); a != nil {
		return a.row
	}
	return nil
}

// Attached returns how many instances are attached now.
func (r *Registry) Attached() int { return r.streams.Len() }

// LogLines returns how many log lines this node has received, and how many are missing
// because an entrypoint's buffer was full before it could send them.
func (r *Registry) LogLines() (received, dropped uint64) { return r.received.Load(), r.dropped.Load() }

// Moving reports whether instances are asked to move to other nodes, because this one is
// drained or shutting down.
func (r *Registry) Moving() bool { return r.streams.Moving() }

// Drain refuses new instances, asks the attached ones to move to the other
// servers, and waits until they have left or ctx ends. It returns how many are
// left.
func (r *Registry) Drain(ctx context.Context) int {
	return r.streams.Drain(ctx, r.cfg.Node.OtherServers(), move("node is shutting down"))
}

// Connect asks an instance to connect one of its ports with a node.
func (r *Registry) Connect(id string, order *entrypointpb.Connect) error {
	a := r.streams.Get(id)
	if a == nil {
		return errs.New(errs.Unavailable, "connect: instance %s is not attached to this node", id)
	}
	if !a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Connect{Connect: order}}) {
		return errs.New(errs.Exhausted, "connect: too many messages wait for instance %s", id)
	}
	return nil
}

// OpenExec asks an instance to open an exec session with a call of its own. It
// returns the instance's row, and a channel that is closed when the instance has
// attached again, here or to another node: the connection that carries the
// session may be dead by then.
func (r *Registry) OpenExec(id, sessionID string) (row *deploymentpb.Instance, moved <-chan struct{}, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.streams.Get(id)
	if a == nil {
		return nil, nil, errs.New(errs.Unavailable, "exec: instance %s is not attached to this node", id)
	}
	if !a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Exec{Exec: &entrypointpb.ExecOpen{SessionId: sessionID}}}) {
		return nil, nil, errs.New(errs.Exhausted, "exec: too many messages wait for instance %s", id)
	}
	if a.inst.moved == nil {
		a.inst.moved = make(chan struct{})
	}
	return a.row, a.inst.moved, nil
}
