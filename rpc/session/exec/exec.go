// Package exec carries exec sessions between those who ask for them and the
// instances that are attached to this node, and records them in the replicated
// state.
//
// A session passes through the instance's home node, although package tunnel could connect the instance with the node
// that the client has called. A tunnel would save a hop, but cost a TLS handshake for each session and each health
// check that runs a command. Entrypoints and nodes of release 0.1 know only the path through the home node, so there
// would be two paths. Resuming would be no simpler either, because the node that the client has called can be lost as
// well.
//
// The package must not know gRPC servers, Raft or other nodes, nor how instances are
// attached.
package exec

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/protocol"
	"waypoint/rpc/session/attach"
)

const (
	resumeTimeout = 3 * time.Second // how long an entrypoint may take to resume a session
	flushTimeout  = time.Second     // how long a shutdown waits to write the last records
)

// Config is what Sessions need.
type Config struct {
	Node      attach.Node
	Instances Instances
	Timeout   time.Duration // how long an entrypoint may take to open a session; default: 10 s
}

// Instances are the instances that are attached to this node.
type Instances interface {
	// OpenExec asks an instance to open a session, which the instance does with an Exec call. OpenExec
	// returns the instance's row, and a channel that is closed when the instance
	// has moved to another connection.
	OpenExec(instanceID, sessionID string) (row *deploymentpb.Instance, moved <-chan struct{}, err error)
}

// Client is the side of a session that asked for it.
type Client interface {
	Send(*execpb.Output) error
	Recv() (*execpb.Input, error)
}

// Stream is the server's side of an entrypoint's Exec call.
type Stream interface {
	Send(*execpb.Input) error
	Recv() (*entrypointpb.ExecUp, error)
}

// Sessions are the exec sessions in instances that are attached to this node.
type Sessions struct {
	cfg      Config
	life     *attach.Lifetime
	recorder *attach.Recorder
	dropped  atomic.Int64 // how many records were dropped since the last warning about it

	mu   sync.Mutex
	byID map[string]*relay
}

// New returns an empty set of sessions. Run must be called, because it ends them.
func New(cfg Config) *Sessions {
	cfg.Node = cfg.Node.WithDefaults()
	cfg.Timeout = cmp.Or(cfg.Timeout, protocol.ExecOpenTimeout)
	life := attach.NewLifetime(cfg.Node.Logger)
	return &Sessions{cfg: cfg, life: life, recorder: attach.NewRecorder(cfg.Node, life), byID: map[string]*relay{}}
}

// Run waits until ctx ends. Then it ends all sessions, and writes the records
// that are left.
func (s *Sessions) Run(ctx context.Context) error {
	<-ctx.Done()
	s.life.Close()
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	s.recorder.Flush(flushing)
	return ctx.Err()
}

// Open returns how many sessions this node carries.
func (s *Sessions) Open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}

// Leaving returns a context that ends when this node ends its sessions.
func (s *Sessions) Leaving() context.Context { return s.life.Context() }

// Exec runs one session in an instance that is attached here, or resumes one. It
// returns nil when client was sent the command's exit, or the refusal to start it.
// It fails with KIND_UNAVAILABLE if the instance is not attached here, does not
// answer or goes away; the session then waits in the instance. If the
// command may have been started, but the instance has not confirmed it, it fails
// with KIND_OUTCOME_UNKNOWN. Exec may return while client is still in Recv or
// Send: client's stream must end then.
func (s *Sessions) Exec(ctx context.Context, open *execpb.Open, client Client) error {
	_, err := s.run(ctx, open, client, true)
	return err
}

// run runs a session, and records it if recorded is true. If reached is false, the session has not been sent to the
// instance and never will be.
func (s *Sessions) run(ctx context.Context, open *execpb.Open, client Client, recorded bool) (reached bool, err error) {
	caller := ctx
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	leave, err := s.life.Join(end)
	if err != nil {
		return false, err
	}
	defer leave()
	r, err := s.open(open, end)
	if err != nil {
		return false, err
	}
	defer s.close(r)
	if recorded {
		r.record = newRecord(s, client, open, r.row)
		client = r.record
	}
	err = s.serve(ctx, r, open, client)
	r.record.lost(err)
	callerLeft := errors.Is(context.Cause(caller), context.Canceled) // Then nobody reads the error.
	if err != nil && r.unconfirmed.Load() && !callerLeft {
		err = errs.New(errs.OutcomeUnknown,
			"exec: the command may have been started, check before you run it again: %w", err)
	}
	return r.reached, err
}

// open adds a session and asks the instance to open it. A session that is resumed
// while this node still carries it is taken over.
func (s *Sessions) open(open *execpb.Open, end context.CancelCauseFunc) (*relay, error) {
	id := open.GetSessionId()
	if len(open.GetArgv()) == 0 {
		return nil, errs.New(errs.Invalid, "exec: no command given")
	}
	if _, err := ids.Time(id); err != nil {
		return nil, errs.New(errs.Invalid, "exec: session id %q is not a ULID", id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	older := s.byID[id]
	switch {
	case older != nil && open.GetResume() == nil:
		return nil, errs.New(errs.AlreadyExists, "exec: session %s is open already", id)
	case older != nil && (older.token != open.GetTokenId() || older.row.GetId() != open.GetInstanceId()):
		return nil, errs.New(errs.PermissionDenied,
			"exec: session %s cannot be resumed: it belongs to another token or instance", id)
	}
	row, moved, err := s.cfg.Instances.OpenExec(open.GetInstanceId(), id)
	if err != nil {
		return nil, err
	}
	if older != nil {
		older.end(errs.New(errs.Canceled, "exec: session %s was resumed over another connection", id))
	}
	r := &relay{
		id:       id,
		token:    open.GetTokenId(),
		row:      row,
		end:      end,
		moved:    moved,
		instance: make(chan Stream, 1),
		done:     make(chan struct{}),
	}
	s.byID[id] = r
	return r, nil
}

func (s *Sessions) close(r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[r.id] == r {
		delete(s.byID, r.id)
	}
	close(r.done)
}

// serve waits for the instance's call and carries the session over it.
func (s *Sessions) serve(ctx context.Context, r *relay, open *execpb.Open, client Client) error {
	limit := s.cfg.Timeout
	if open.GetResume() != nil {
		limit = min(limit, resumeTimeout) // The client has other nodes to try.
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case stream := <-r.instance:
		r.reached = true
		return r.pump(ctx, s.life, open, client, stream)
	case <-timer.C:
		return errs.New(errs.Unavailable,
			"exec: instance %s did not answer within %s: its entrypoint may be busy or gone", r.row.GetId(), limit)
	case <-r.moved:
		return r.errMoved()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ServeExec serves an entrypoint's Exec call: it hands the stream to the session
// that the first message names, and returns when the session has ended. Only the
// instance that was asked can answer for a session, and only once.
func (s *Sessions) ServeExec(ctx context.Context, stream Stream, deploymentID string) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	r, err := s.accept(first, deploymentID)
	if err != nil {
		return err
	}
	r.instance <- stream
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		<-r.done // The relay ends because its stream fails.
		return context.Cause(ctx)
	}
}

func (s *Sessions) accept(first *entrypointpb.ExecUp, deploymentID string) (*relay, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.byID[first.GetSessionId()]
	switch {
	case r == nil || r.row.GetDeploymentId() != deploymentID || r.row.GetId() != first.GetInstanceId():
		return nil, errs.New(errs.NotFound, "exec: no session %s waits for this instance here", first.GetSessionId())
	case r.accepted:
		return nil, errs.New(errs.Conflict, "exec: session %s has an instance already", first.GetSessionId())
	}
	r.accepted = true
	return r, nil
}
