// Package exec runs exec sessions: commands that users run inside the container,
// beside the application. A session outlives the stream that carries it, so that
// users keep it when a server is lost.
//
// It must not know how the entrypoint is attached to its node.
package exec

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/entrypoint/child"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/protocol"
)

// EnvDisable is the environment variable that sets Config.Disabled.
const EnvDisable = "WAYPOINT_ENTRYPOINT_DISABLE_EXEC"

// MaxSessions is how many sessions there can be at a time, including those that
// wait to be resumed.
const MaxSessions = 32

const (
	slotWait    = time.Second // how long a new session waits for another one to end
	freeMemory  = time.Second // how long after the last session its memory is returned
	maxStarting = MaxSessions // streams whose session is not known yet
)

// Config says where sessions come from and what their commands get.
type Config struct {
	API        entrypointpb.EntrypointClient
	InstanceID string
	Reaper     *child.Reaper
	Env        []string // the container's environment
	Disabled   bool     // refuse all sessions
	Logger     hclog.Logger
	Ready      <-chan struct{} // if set, no command starts before it is closed
}

// Sessions are the exec sessions of this instance.
type Sessions struct {
	cfg Config
	env atomic.Pointer[[]string] // the environment with the latest configuration

	port atomic.Uint32 // the application's port

	starting chan struct{} // a token for each stream whose session is not known yet
	running  chan struct{} // a token for each session
	tasks    sync.WaitGroup

	mu   sync.Mutex
	byID map[string]*session // nil while the command is being started
	free *time.Timer         // returns memory to the system; nil before the first session
}

// New returns an instance's sessions.
func New(cfg Config) *Sessions {
	s := &Sessions{
		cfg:      cfg,
		starting: make(chan struct{}, maxStarting),
		running:  make(chan struct{}, MaxSessions),
		byID:     make(map[string]*session),
	}
	s.env.Store(&cfg.Env)
	return s
}

// SetPort sets the port that the application was told to listen on.
func (s *Sessions) SetPort(port uint32) { s.port.Store(port) }

// SetVariables sets the configuration's variables for the sessions that follow.
func (s *Sessions) SetVariables(vars []*entrypointpb.EnvVar) {
	env, _ := child.Environ(s.cfg.Env, vars)
	s.env.Store(&env)
}

// Open opens the stream of a session in the background, and starts or resumes the
// session. The session ends with ctx.
func (s *Sessions) Open(ctx context.Context, id string) {
	select {
	case s.starting <- struct{}{}:
	default:
		s.cfg.Logger.Warn("ignoring an exec session: too many are being opened", "session", id)
		return
	}
	s.tasks.Go(func() {
		err := task.Protect(func() error { return s.serve(ctx, id) })
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Debug("exec stream failed", "session", id, "cause", err)
		}
	})
}

// Wait waits until all sessions have ended. Their contexts must have ended.
func (s *Sessions) Wait() { s.tasks.Wait() }

// serve opens a stream and carries a session over it until the stream ends.
func (s *Sessions) serve(ctx context.Context, id string) error {
	base := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	st, open, err := s.openStream(ctx, cancel, id)
	<-s.starting
	if err != nil {
		return err
	}
	if s.cfg.Ready != nil {
		select {
		case <-s.cfg.Ready:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	session, err := s.startOrResume(base, id, open, st)
	if err != nil {
		return st.refuse(err)
	}
	session.carry(st)
	return nil
}

// openStream opens a stream and receives the first message, which says what to run
// or resume.
func (s *Sessions) openStream(
	ctx context.Context, cancel context.CancelCauseFunc, id string,
) (*stream, *execpb.Open, error) {
	timeout := time.AfterFunc(protocol.ExecOpenTimeout, func() {
		cancel(errs.New(errs.Deadline, "no first message in time"))
	})
	defer timeout.Stop()
	raw, err := s.cfg.API.Exec(ctx)
	if err != nil {
		return nil, nil, err
	}
	err = raw.Send(&entrypointpb.ExecUp{SessionId: id, InstanceId: s.cfg.InstanceID})
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	first, err := raw.Recv()
	if err != nil {
		return nil, nil, err
	}
	return &stream{raw: raw, ctx: ctx, cancel: cancel}, first.GetOpen(), nil
}

// startOrResume returns the session that a stream is for.
func (s *Sessions) startOrResume(ctx context.Context, id string, open *execpb.Open, st *stream) (*session, error) {
	if s.cfg.Disabled {
		return nil, errs.New(errs.PermissionDenied, "exec is disabled for this instance by %s", EnvDisable)
	}
	if open.GetResume() != nil {
		s.mu.Lock()
		session := s.byID[id]
		s.mu.Unlock()
		return session, session.resume(id, open, st)
	}
	if !s.acquireSlot(ctx) {
		return nil, errs.New(errs.Exhausted, "this instance already has %d exec sessions", MaxSessions)
	}
	if !s.reserve(id) {
		<-s.running
		return nil, errs.New(errs.AlreadyExists, "exec session %s has already been opened", id)
	}
	started := false
	defer func() {
		if !started {
			s.remove(id)
		}
	}()
	c, err := s.startCommand(st.ctx, open)
	if err != nil {
		return nil, err
	}
	started = true
	ctx, end := context.WithCancelCause(ctx)
	session := newSession(id, s.cfg.InstanceID, open, c, end)
	_ = session.attach(st, &execpb.Resume{}) // nothing was sent that could be missing
	s.mu.Lock()
	s.byID[id] = session
	s.mu.Unlock()
	s.tasks.Go(func() {
		defer s.remove(id)
		defer end(errStreamEnded)
		_ = task.Protect(func() error { session.run(ctx); return nil })
	})
	return session, nil
}

// reserve reserves an id for a session that is about to start; false if it is
// taken. Starting can take long, as on a file system that hangs, and must not
// block other sessions.
func (s *Sessions) reserve(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, taken := s.byID[id]; taken {
		return false
	}
	s.byID[id] = nil
	return true
}

// acquireSlot waits briefly for a slot: a client that has just seen a session end
// may open the next one before the slot is free.
func (s *Sessions) acquireSlot(ctx context.Context) bool {
	select {
	case s.running <- struct{}{}:
		return true
	case <-time.After(slotWait):
	case <-ctx.Done():
	}
	return false
}

// remove removes a session and frees its slot.
func (s *Sessions) remove(id string) {
	s.mu.Lock()
	delete(s.byID, id)
	if len(s.byID) == 0 {
		if s.free == nil {
			s.free = time.AfterFunc(freeMemory, s.returnMemory)
		} else {
			s.free.Reset(freeMemory)
		}
	}
	s.mu.Unlock()
	<-s.running
}

// returnMemory returns the memory of ended sessions to the system. The runtime of
// an otherwise idle process would keep it for minutes.
func (s *Sessions) returnMemory() {
	s.mu.Lock()
	idle := len(s.byID) == 0
	s.mu.Unlock()
	if idle {
		runtime.GC() // pools keep their content for one collection
		debug.FreeOSMemory()
	}
}

// startCommand starts the command of a session, unless ctx has ended by then.
func (s *Sessions) startCommand(ctx context.Context, open *execpb.Open) (*command, error) {
	if len(open.GetArgv()) == 0 {
		return nil, errs.New(errs.Invalid, "no command is given")
	}
	env := child.WithPort(*s.env.Load(), s.port.Load())
	if open.GetTty() && open.GetTerm() != "" {
		env, _ = child.Environ(env, []*entrypointpb.EnvVar{{Name: "TERM", Value: open.GetTerm()}})
	}
	argv := withLauncher("/", env, open.GetArgv())
	path, err := child.LookPath(env, argv[0])
	if err != nil {
		return nil, errs.New(errs.NotFound, "%w", err)
	}
	_, _ = os.Stat(path) // if the drive hangs, hang here, before the reaper is involved
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	c := &command{reaper: s.cfg.Reaper, closing: make(chan struct{}, 1)}
	files, err := c.openFiles(open)
	defer closeAll(files...)
	if err == nil {
		c.process, err = s.cfg.Reaper.Start(path, argv, &os.ProcAttr{
			Env:   env,
			Files: files,
			// A session of its own, with standard input as its terminal if there is one.
			Sys: &syscall.SysProcAttr{Setsid: true, Setctty: open.GetTty(), Ctty: 0},
		})
	}
	if err != nil {
		c.close()
		return nil, errs.New(errs.Invalid, "%w", err)
	}
	return c, nil
}
