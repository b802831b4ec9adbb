package runner

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/headtail"
	"waypoint/internal/task"
	"waypoint/rpc/session/attach"
)

const (
	helloBytes = 16 << 10    // how much a runner may send about itself
	jobTimeout = time.Second // how long a runner waits for the rows of its jobs to reach this node
)

// Stream is the server's side of a runner's Session call.
type Stream interface {
	Send(*runnerpb.Down) error
	Recv() (*runnerpb.Up, error)
}

// Caller says whose runner a stream is.
type Caller struct {
	TokenID string
	User    bool   // the token is a user's, so the runner takes only jobs that are aimed at it
	CA      string // fingerprint of the certificate authority that the runner pins; empty if unknown
}

// attachment is one stream of a runner.
type attachment struct {
	attach.Conn[runnerpb.Up]
	registry *Registry
	caller   Caller
	out      outbox
	row      *runnerpb.Runner               // the row to record
	disks    atomic.Pointer[runnerpb.Disks] // as last reported
	looks    sync.Map                       // the channels of the calls of Look that wait for this runner, by the IDs of their requests

	mu    sync.Mutex // taken before Registry.mu if both are needed
	works map[workKey]*work
}

// Attach serves one stream of a runner until it ends, is replaced by a newer one,
// or the node shuts down. Calling end must cancel ctx and interrupt each Recv and Send. The
// caller has to recover from panics.
func (r *Registry) Attach(ctx context.Context, end context.CancelCauseFunc, stream Stream, caller Caller) error {
	leave, err := r.life.Join(end)
	if err != nil {
		return err
	}
	defer leave()
	s := &attachment{registry: r, Conn: attach.NewConn(stream, end), caller: caller, works: map[workKey]*work{}}
	s.out.Sender = attach.NewSender(r.life, stream.Send, end, s.out.next)
	err = s.serve(ctx)
	if errors.Is(err, attach.ErrGoodbye) || errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// serve admits the runner, handles what it sends, and returns why the stream ends.
func (s *attachment) serve(ctx context.Context) error {
	first, err := s.RecvFirst(ctx)
	if err != nil {
		return err
	}
	hello := first.GetHello()
	if hello == nil {
		return errs.New(errs.Invalid, "runner session: the first message is not hello")
	}
	s.row, err = s.registry.newRow(hello, s.caller)
	if err != nil {
		return err
	}
	if err := s.registry.awaitJobs(ctx, hello.GetWork()); err != nil {
		return err
	}
	if err := s.registry.admit(s, hello); err != nil {
		return err
	}
	defer func() { s.registry.leave(s, errors.Is(err, attach.ErrGoodbye)) }()
	for {
		var up *runnerpb.Up
		up, err = s.Recv(ctx)
		if err == nil {
			err = s.handle(up)
		}
		if err != nil {
			return err
		}
	}
}

// awaitJobs waits a moment until the state has the attempts that a runner works
// on, in case this node lags behind.
func (r *Registry) awaitJobs(ctx context.Context, works []*runnerpb.Work) error {
	bounded, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	for {
		watch := state.NewWatchSet()
		known := true
		tx := r.cfg.Node.Store.Read().Watch(watch)
		for _, w := range works {
			if tx.Job(w.GetFence().GetJobId()).GetAttempt() < w.GetFence().GetAttempt() {
				known = false
				break
			}
		}
		if known || watch.Wait(bounded) != nil {
			return context.Cause(ctx)
		}
	}
}

// admit makes the attachment the runner's stream, in place of any older stream, and
// welcomes the runner.
func (r *Registry) admit(s *attachment, hello *runnerpb.Hello) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.row.GetId()
	generation := s.row.GetGeneration()
	welcome := &runnerpb.Welcome{NodeId: r.cfg.Node.ID, ServerAddrs: r.cfg.Node.Servers()}
	tx := r.cfg.Node.Store.Read()
	for _, reported := range hello.GetWork() {
		w := &work{workKey: keyOf(reported.GetFence())}
		job := tx.Job(w.jobID)
		if isRunning(job, w.workKey) && job.GetRunnerId() == id {
			w.buf = r.output(w.workKey)
			w.verified = true
		} else {
			w.buf = headtail.New(r.cfg.OutputBytes)
		}
		s.works[w.workKey] = w
		welcome.Resume = append(welcome.Resume, &runnerpb.Resume{Fence: w.fence(), OutputOffset: w.buf.Total()})
	}
	if err := r.replace(s, id, generation); err != nil {
		return err
	}
	s.push(&runnerpb.Down{Kind: &runnerpb.Down_Welcome{Welcome: welcome}})
	task.Wake(r.attached)
	return nil
}

// replace puts the attachment in the place of the runner's older stream, if there is one.
func (r *Registry) replace(s *attachment, id string, generation uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	older := r.streams.Get(id)
	switch {
	case older == nil:
	case older.caller.TokenID != s.caller.TokenID:
		return errs.New(errs.PermissionDenied, "runner session: runner %s belongs to another token", id)
	case older.row.GetGeneration() >= generation:
		return errs.New(errs.StaleAttempt,
			"runner session: generation %d of runner %s is not newer than %d, which this node has seen",
			generation, id, older.row.GetGeneration())
	}
	if err := r.streams.Put(id, s); err != nil {
		return err
	}
	if older != nil {
		older.End(errs.New(errs.StaleAttempt, "runner session: replaced by generation %d", generation))
	}
	r.recordAttach(s)
	return nil
}

// leave removes the attachment from the registry. Unless a newer stream has replaced the attachment,
// leave records that the runner is detached, or gone for good.
func (r *Registry) leave(s *attachment, gone bool) {
	s.mu.Lock()
	for _, w := range s.works {
		r.recorder.Drop(s.recordKey(w)) // The runner repeats its reports on its next stream.
	}
	clear(s.works) // handOut may be about to record something for this stream.
	s.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.renewals, s)
	if r.streams.Remove(s.row.GetId(), s) {
		r.recordDetach(s.row, gone)
	}
}

// handle returns an error if the stream is to end.
func (s *attachment) handle(up *runnerpb.Up) error {
	switch kind := up.GetKind().(type) {
	case *runnerpb.Up_Output:
		s.addOutput(kind.Output)
	case *runnerpb.Up_Renew:
		s.registry.queueRenewal(s, kind.Renew)
	case *runnerpb.Up_Stage:
		return s.report(keyOf(kind.Stage.GetFence()), up)
	case *runnerpb.Up_Finish:
		return s.report(keyOf(kind.Finish.GetFence()), up)
	case *runnerpb.Up_Disks:
		s.disks.Store(kind.Disks)
	case *runnerpb.Up_Looked:
		s.passLooked(kind.Looked)
	case *runnerpb.Up_Ping:
		s.out.setPong()
	case *runnerpb.Up_Goodbye:
		return attach.ErrGoodbye
	case *runnerpb.Up_Hello:
		return errs.New(errs.Invalid, "runner session: a second hello")
	}
	return nil
}

// push sends a message, and ends the stream if too many are waiting.
func (s *attachment) push(message *runnerpb.Down) {
	if err := s.out.push(message); err != nil {
		s.End(err)
	}
}

// newRow checks a hello and returns the row of its runner.
func (r *Registry) newRow(hello *runnerpb.Hello, caller Caller) (*runnerpb.Runner, error) {
	reported := hello.GetRunner()
	if err := attach.CheckHello("runner", reported.GetId(), reported.GetGeneration()); err != nil {
		return nil, err
	}
	if proto.Size(reported) > helloBytes || len(hello.GetWork()) > maxSlots {
		return nil, errs.New(errs.Exhausted, "runner session: the runner's description is too large")
	}
	known := r.cfg.Node.Store.Read().Runner(reported.GetId())
	if known != nil && known.GetTokenId() != caller.TokenID {
		return nil, errs.New(errs.PermissionDenied,
			"runner session: runner %s belongs to another token", reported.GetId())
	}
	return &runnerpb.Runner{
		Id:         reported.GetId(),
		Name:       reported.GetName(),
		Host:       reported.GetHost(),
		Labels:     reported.GetLabels(),
		Local:      reported.GetLocal() || caller.User,
		Slots:      min(max(reported.GetSlots(), 1), maxSlots),
		State:      runnerpb.State_STATE_ATTACHED,
		NodeId:     r.cfg.Node.ID,
		NodeBoot:   r.cfg.Node.BootID,
		Generation: reported.GetGeneration(),
		Build:      reported.GetBuild(),
		TokenId:    caller.TokenID,
		Ca:         caller.CA,
		SwarmRole:  reported.GetSwarmRole(),
		Services:   reported.GetServices(),
	}, nil
}
