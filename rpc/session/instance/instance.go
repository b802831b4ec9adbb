// Package instance is the registry of the instances that are attached to this
// node: it keeps their log lines and figures, pushes configuration and restart grants to
// them, and records them in the replicated state. Only the recording needs a
// quorum.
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
	"waypoint/api/nodepb"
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
	// MemberConfig returns the configuration of a database's members. The variables of users never reach it.
	MemberConfig func(tx *state.Tx, database string) (*entrypointpb.Config, error)
	// Check checks an instance whose app runs. It returns nil if the instance is ready, a
	// *NotReadyError if it is not, and any other error if it could not be checked. If Check
	// is nil, every instance counts as ready.
	Check func(ctx context.Context, instance *deploymentpb.Instance, service *deploymentpb.Service) error
	// Probe calls refused, some time later, if the port of an instance that is attached here
	// refuses connections. It costs less than Check. If Probe is nil, an instance without a health check
	// stays ready.
	Probe func(instanceID string, refused func(reason string)) error
	// Drain returns when an instance has no more requests, or they have taken too long. By default it
	// returns at once. stopping is true before a stop, which unlike a restart cannot be read from the state.
	Drain func(ctx context.Context, instance *deploymentpb.Instance, stopping bool)
	// Vitals returns the last answers of the servers, which say what their visitors get. It must not block, and may be nil.
	Vitals func() map[string]*nodepb.StatusResponse
	// Collect gets each new log line, and must not block. It may be nil.
	Collect func(deploymentID, instanceID string, lines ...*logspb.Line)
	Quorum  Quorum

	// SpareInstances are how many instances of a deployment may be attached here in addition to four times
	// the number that it declares. Default: 1,000.
	SpareInstances int

	// RingBytes bounds the log lines that are kept of one instance. Default: 16 MiB.
	RingBytes int
	// LogBudget bounds the log lines that are kept of all instances together, in bytes. Default: 64 MiB.
	LogBudget int64
	// KeepRings is how long the log lines of an instance are kept after it has left. Default: 1 hour.
	KeepRings time.Duration
	// IdleTimeout is how long a stream may be silent. It is ended up to an eighth later. Default: 45 s.
	IdleTimeout time.Duration
	// Heartbeat is the time between heartbeats on a quiet log stream. Default: 15 s.
	Heartbeat time.Duration
	// ProbeEvery is the time between calls of Probe for an instance. Default: 10 s.
	ProbeEvery time.Duration
	// WorkerDelay is how long a worker without a health check must run to count as ready. Default: 5 s.
	WorkerDelay time.Duration
	// HungAfter is how long an app must answer nobody before it is restarted. Default: 2 minutes.
	HungAfter time.Duration
	// Reconcile is the pause between two comparisons of this node's rows with its streams. Default: 2 s.
	Reconcile time.Duration
}

const (
	deploymentTimeout = time.Second // how long an instance waits for its deployment's row to reach this node
	housekeeping      = time.Minute // the time between two removals of old log lines, quotas and figures
)

func (c Config) withDefaults() Config {
	c.Node = c.Node.WithDefaults()
	if c.Drain == nil {
		c.Drain = func(context.Context, *deploymentpb.Instance, bool) {}
	}
	if c.Vitals == nil {
		c.Vitals = func() map[string]*nodepb.StatusResponse { return nil }
	}
	c.SpareInstances = cmp.Or(c.SpareInstances, 1000)
	c.RingBytes = cmp.Or(c.RingBytes, 16<<20)
	c.LogBudget = cmp.Or(c.LogBudget, 64<<20)
	c.KeepRings = cmp.Or(c.KeepRings, time.Hour)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, protocol.StreamIdleTimeout)
	c.Heartbeat = cmp.Or(c.Heartbeat, protocol.Heartbeat)
	c.ProbeEvery = cmp.Or(c.ProbeEvery, 10*time.Second)
	c.WorkerDelay = cmp.Or(c.WorkerDelay, 5*time.Second)
	c.HungAfter = cmp.Or(c.HungAfter, 2*time.Minute)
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
	logBytes atomic.Int64  // an upper bound of the size of all rings together
	received atomic.Uint64 // see LogLines
	dropped  atomic.Uint64 // see LogLines

	checkSlots chan struct{} // holds a token for each check that is running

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
	generation uint64 // the newest generation that this node has seen
	ring       *logs.Ring
	left       time.Time     // when the instance left; zero while it is attached
	exited     bool          // its process has exited
	moved      chan struct{} // closed when the instance has attached again; nil if nobody waits
}

// endMoved ends the exec sessions that can be resumed over the instance's newer
// connection. The caller holds Registry.mu.
func (i *instance) endMoved() {
	if i.moved != nil {
		close(i.moved)
		i.moved = nil
	}
}

// New returns an empty registry. Run must be called, because it ends what the
// registry starts.
func New(cfg Config) *Registry {
	cfg = cfg.withDefaults()
	life := attach.NewLifetime(cfg.Node.Logger)
	return &Registry{
		Usage:      usage.NewStore(cfg.Node.Now),
		cfg:        cfg,
		life:       life,
		streams:    attach.NewStreams[*attachment](),
		recorder:   attach.NewRecorder(cfg.Node, life),
		byID:       map[string]*instance{},
		groups:     map[string]*group{},
		quotas:     map[string]*quota{},
		checkSlots: make(chan struct{}, maxChecks),
	}
}

// Run does the registry's housekeeping until ctx ends. Then it ends every stream
// and waits for everything that the registry has started.
func (r *Registry) Run(ctx context.Context) error {
	defer r.life.Close()
	endIdle := func(ctx context.Context) error { return r.streams.EndIdle(ctx, r.cfg.IdleTimeout) }
	moveAway := func(ctx context.Context) error { return r.streams.MoveWhileDrained(ctx, r.cfg.Node, move) }
	return task.Run(ctx, r.reconcile, r.sendGrants, r.restartHung, r.removeOldRings, moveAway, endIdle)
}

// move returns a function that asks an instance to move to one of the servers.
func move(reason string) func(a *attachment, servers []string) {
	return func(a *attachment, servers []string) {
		order := &entrypointpb.Move{Reason: reason, ServerAddrs: servers}
		a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Move{Move: order}})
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
			isBehind := r.cfg.Quorum.isBehind() // After a restart, the state may still lack projects that exist.
			tx := r.cfg.Node.Store.Read()
			r.Usage.Prune(func(app usage.App) bool { return isBehind || tx.Project(app.Project) != nil })
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Row returns the row of an instance that is attached here, as it will be once it
// is recorded, or nil. Without a quorum only this node knows that row.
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
// attached again, here or to another node, because the connection that carries the
// session may be dead by then.
func (r *Registry) OpenExec(id, sessionID string) (row *deploymentpb.Instance, moved <-chan struct{}, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.streams.Get(id)
	if a == nil {
		return nil, nil, errs.New(errs.Unavailable, "exec: instance %s is not attached to this node", id)
	}
	open := &entrypointpb.ExecOpen{SessionId: sessionID}
	if !a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Exec{Exec: open}}) {
		return nil, nil, errs.New(errs.Exhausted, "exec: too many messages wait for instance %s", id)
	}
	if a.inst.moved == nil {
		a.inst.moved = make(chan struct{})
	}
	return a.row, a.inst.moved, nil
}
