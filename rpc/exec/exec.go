// Package exec serves users who run a command inside an instance: it finds the
// instance and its home node, and forwards the session there unchanged. It keeps
// nothing of what passes through, so a session can be resumed through any node.
package exec

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
	"waypoint/rpc/session/exec"
)

// Local runs sessions in instances that are attached to this node.
type Local interface {
	Exec(ctx context.Context, open *execpb.Open, client exec.Client) error
	// Leaving returns a context that ends when this node is about to stop.
	Leaving() context.Context
}

var _ Local = (*exec.Sessions)(nil)

// Config holds the dependencies of the service.
type Config struct {
	State  *call.State
	NodeID string
	Local  Local
	// Row returns the row of an instance that is attached to this node, as it will be once there is a quorum to record
	// it. Row returns nil if the instance is not attached here.
	Row func(instanceID string) *deploymentpb.Instance
	// Peer returns a connection to another node.
	Peer func(nodeID string) (grpc.ClientConnInterface, error)
	// Connect connects to a port of an instance, see package tunnel.
	Connect func(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error)
	// Hold is activity.Tracker.Hold. If it is nil, sessions wake no app.
	Hold func(ctx context.Context, instance *deploymentpb.Instance) (release func())
	// Now is the cluster's time. Default: time.Now.
	Now func() time.Time
}

// Service answers for package waypoint.exec.
type Service struct {
	execpb.UnimplementedExecServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Service{cfg: cfg}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { execpb.RegisterExecServer(r, s) }

const (
	// barrierWait bounds how long a session waits for the read barrier. Without a
	// quorum it uses this node's local state.
	barrierWait = 2 * time.Second
	// moveWait bounds how long a session waits for an instance that is on its
	// way from one node to another.
	moveWait = 5 * time.Second
	// answerWait bounds how long a home node may take to answer. It waits for the
	// entrypoint itself.
	answerWait = protocol.ExecOpenTimeout + 3*time.Second
	// resumeWait bounds how long this node tries to resume a session, whose instance may be moving. It is
	// short because the caller tries other nodes as well.
	resumeWait = 4 * time.Second
	// resumePause is the longest pause between two of these tries.
	resumePause = 100 * time.Millisecond
	// resumeAnswer replaces answerWait for a session that is resumed.
	resumeAnswer = 4 * time.Second
	// idAge is how far from now the time in a new session's id may be.
	idAge = 5 * time.Minute
)

var errLeaving = errs.New(errs.Unavailable, "exec: this node is leaving: resume the session through another one")

// Start runs one session. It returns nil after the command's exit code, or the
// refusal to start it, has been sent.
func (s *Service) Start(stream execpb.Exec_StartServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	open := first.GetOpen()
	switch {
	case open == nil:
		return errs.New(errs.Invalid, "exec: the first message is not open")
	case len(open.GetArgv()) == 0:
		return errs.New(errs.Invalid, "exec: no command given")
	case open.GetInstanceId() == "" && (open.GetApp().GetProject() == "" || open.GetApp().GetApp() == ""):
		return errs.New(errs.Invalid, "exec: name an app or an instance")
	case open.GetResume() != nil && (open.GetInstanceId() == "" || open.GetSessionId() == ""):
		return errs.New(errs.Invalid, "exec: to resume a session, name it and its instance")
	}
	if err := identify(open, s.cfg.Now()); err != nil {
		return err
	}
	// The user comes from the call's credentials, never from the message.
	caller := call.From(stream.Context())
	open.TokenId = caller.TokenID
	open.Subject = caller.Subject
	source := s.forkSource(stream.Context(), open)
	if caller.Caller == policypb.Caller_CALLER_JOB && source == nil {
		if err := s.checkJob(stream.Context(), open); err != nil {
			return err
		}
	}
	client := newCallerStream(stream)
	defer client.end(nil)
	ctx, cancel := client.context()
	defer cancel(nil)
	if source != nil {
		ctx = reaching(ctx, source)
	}
	stop := context.AfterFunc(s.cfg.Local.Leaving(), func() { cancel(errLeaving) })
	defer stop()
	if open.GetResume() != nil {
		s.endWhenHeld(ctx, nil, open.GetInstanceId(), client.end)
		if c := s.newConsole(s.cfg.State.ReadLocal(ctx), open, client); c != nil && c.begin(ctx) == nil {
			defer func() { c.close(ctx, client.isOver()) }()
		}
		err = s.resume(ctx, open, client)
	} else {
		err = s.start(ctx, open, client)
	}
	if client.isHeld() {
		return context.Cause(client.ctx)
	}
	return err
}

// identify sets the session's id, or checks the one that the caller chose. The
// time in a new session's id must be the current time: records are sorted by
// it, and the record of an older session may have been removed.
func identify(open *execpb.Open, now time.Time) error {
	if open.GetSessionId() == "" {
		open.SessionId = ids.At(now)
	}
	at, err := ids.Time(open.GetSessionId())
	offset := now.Sub(at)
	switch {
	case err != nil:
		return errs.New(errs.Invalid, "exec: session id %q is not a ULID", open.GetSessionId())
	case open.GetResume() == nil && offset.Abs() > idAge:
		return errs.New(errs.Invalid,
			"exec: session id %s is of a time %s away from the cluster's: set the clock, or leave the id out",
			open.GetSessionId(), offset.Abs().Round(time.Second))
	}
	return nil
}

// resume continues a session in an instance that may be moving to another home.
// It retries for a while at the instance's recorded home, since without a
// quorum only the new home itself knows that the instance has moved.
func (s *Service) resume(ctx context.Context, open *execpb.Open, client *callerStream) error {
	bounded, cancel := context.WithTimeout(ctx, resumeWait)
	defer cancel()
	for {
		changes := state.NewWatchSet()
		row := s.cfg.Row(open.GetInstanceId())
		if !call.From(ctx).Scope.Sees(state.ObjectOf(row)) {
			row = nil
		}
		known := s.cfg.State.ReadLocal(ctx).Watch(changes).Instance(open.GetInstanceId())
		if known.GetGeneration() >= row.GetGeneration() {
			row = known
		}
		if row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
			return errs.New(errs.Conflict,
				"exec: session %s cannot be resumed: instance %s has ended with exit code %d",
				open.GetSessionId(), row.GetId(), row.GetExitCode())
		}
		failed := errs.New(errs.Unavailable, "exec: this node does not know instance %s", open.GetInstanceId())
		if row != nil {
			err := s.runAtHome(ctx, row, open, client, resumeAnswer)
			if !canRetry(ctx, client, err) {
				return ended(ctx, err)
			}
			failed = errs.New(errs.Unavailable, "%w", err)
		}
		changes.WaitTimeout(bounded, resumePause)
		if bounded.Err() != nil {
			return ended(ctx, failed)
		}
	}
}

// canRetry reports whether a session that has ended with err may be tried again, at the same or another home node.
func canRetry(ctx context.Context, client *callerStream, err error) bool {
	return err != nil && ctx.Err() == nil && !client.begun() && errs.Is(err, errs.Unavailable)
}

// ended returns the error with which a session ends: errLeaving if the session failed because this
// node is about to stop, or else err.
func ended(ctx context.Context, err error) error {
	if err != nil && !errs.Is(err, errs.OutcomeUnknown) && errors.Is(context.Cause(ctx), errLeaving) {
		return errLeaving
	}
	return err
}

// start finds the instance and forwards the session to its home. As long as the
// session has certainly not reached the instance, start can wait briefly for
// the instance to attach elsewhere, or choose another one.
func (s *Service) start(ctx context.Context, open *execpb.Open, client *callerStream) error {
	tx, err := s.view(ctx)
	if err != nil {
		return err
	}
	if tx.ExecSession(open.GetSessionId()) != nil {
		return errs.New(errs.Conflict,
			"exec: there is a record of a session %s already: use another id", open.GetSessionId())
	}
	if err := checkHold(ctx, tx, open.GetApp(), open.GetInstanceId()); err != nil {
		return err
	}
	s.endWhenHeld(ctx, open.GetApp(), open.GetInstanceId(), client.end)
	if c := s.newConsole(tx, open, client); c != nil {
		defer func() { c.close(ctx, client.isOver()) }()
		halted, err := c.await(ctx)
		if err != nil {
			return err
		}
		open.InstanceId = cmp.Or(open.GetInstanceId(), halted.GetId())
		tx = s.cfg.State.ReadLocal(ctx)
	}
	tried := map[*deploymentpb.Instance]bool{}
	row, err := choose(tx, open, tried)
	if err != nil {
		return err
	}
	row = s.keepAwake(ctx, row)
	bounded, cancel := context.WithTimeout(ctx, moveWait)
	defer cancel()
	for {
		failed := s.runAtHome(ctx, row, open, client, answerWait)
		if !canRetry(ctx, client, failed) {
			return ended(ctx, failed)
		}
		tried[row] = true
		row = s.nextInstance(bounded, open, tried)
		if row == nil {
			return failed
		}
	}
}

// view returns a consistent view of the state, or without a quorum the local
// one.
func (s *Service) view(ctx context.Context) (*state.Tx, error) {
	bounded, cancel := context.WithTimeout(ctx, barrierWait)
	defer cancel()
	tx, err := s.cfg.State.Read(bounded)
	if err != nil && ctx.Err() == nil && (errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Deadline)) {
		return s.cfg.State.ReadLocal(ctx), nil
	}
	return tx, err
}

// nextInstance waits for a row that has not been tried: that of another instance, or the new row of the
// named instance once it has moved. It returns nil when ctx ends.
func (s *Service) nextInstance(
	ctx context.Context, open *execpb.Open, tried map[*deploymentpb.Instance]bool,
) *deploymentpb.Instance {
	for {
		changes := state.NewWatchSet()
		tx := s.cfg.State.ReadLocal(ctx).Watch(changes)
		if row, err := choose(tx, open, tried); err == nil && !tried[row] {
			return row
		}
		if changes.Wait(ctx) != nil {
			return nil
		}
	}
}

// choose returns the instance that open names. If it names none, choose takes the named deployment, or by default the
// serving deployment, and returns the untried instance that has attached last.
func choose(tx *state.Tx, open *execpb.Open, tried map[*deploymentpb.Instance]bool) (*deploymentpb.Instance, error) {
	if id := open.GetInstanceId(); id != "" {
		row := tx.Instance(id)
		switch {
		case row == nil:
			return nil, errs.New(errs.NotFound, "exec: there is no instance %s", id)
		case row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
			return nil, errs.New(errs.Conflict, "exec: instance %s has ended with exit code %d", id, row.GetExitCode())
		}
		return row, nil
	}
	deployment, err := chooseDeployment(tx, open)
	if err != nil {
		return nil, err
	}
	app := deployment.GetApp()
	var chosen *deploymentpb.Instance
	for _, row := range tx.Instances(app, deployment.GetId(), false) {
		attached := row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
		if !attached || tried[row] {
			continue
		}
		if chosen == nil || row.GetAttachedAt().AsTime().After(chosen.GetAttachedAt().AsTime()) {
			chosen = row
		}
	}
	if chosen == nil {
		return nil, errs.New(errs.Unavailable,
			"exec: no instance of %s v%d is attached now", app.GetApp(), deployment.GetSequence())
	}
	return chosen, nil
}

// chooseDeployment returns the deployment that open names, or by default the serving deployment of its app.
func chooseDeployment(tx *state.Tx, open *execpb.Open) (*deploymentpb.Deployment, error) {
	app, err := names.Ref(open.GetApp())
	if err != nil {
		return nil, err
	}
	deployment := tx.DefaultDeployment(app)
	if id := open.GetDeploymentId(); id != "" {
		deployment = tx.Deployment(id)
	}
	switch {
	case deployment == nil:
		return nil, errs.New(errs.NotFound,
			"exec: %s/%s has no such deployment: see \"waypoint deployment list\"", app.GetProject(), app.GetApp())
	case !proto.Equal(deployment.GetApp(), app):
		return nil, errs.New(errs.Invalid, "exec: deployment %s is not of app %s", deployment.GetId(), app.GetApp())
	case !deployment.GetEntrypoint():
		return nil, errs.New(errs.Conflict,
			"exec: %s v%d runs without the entrypoint, which exec needs", app.GetApp(), deployment.GetSequence())
	}
	return deployment, nil
}
