package instance

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/logs"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/usage"
)

// Stream is the server's side of an entrypoint's Attach call.
type Stream interface {
	Send(*entrypointpb.Down) error
	Recv() (*entrypointpb.Up, error)
}

// attachment is one attach stream of an instance.
type attachment struct {
	attach.Conn[entrypointpb.Up]
	registry   *Registry
	deployment string
	out        outbox

	// Set when the instance is admitted.
	inst    *instance
	network string                     // see entrypointpb.Hello
	row     *deploymentpb.Instance     // the row to record; guarded by Registry.mu; replaced, never changed
	grant   *deploymentpb.RestartGrant // the newest grant that was sent; guarded by Registry.mu
	left    bool                       // the stream has ended, so it joins no group; guarded by Registry.mu

	stopping bool // the entrypoint is about to stop its child; guarded by Registry.mu

	knowsSleep bool // the instance came asleep, or was sent an order about sleep; guarded by group.mu

	checks checks
	have   configVersion // the configuration that the instance has or was sent; guarded by group.mu
}

// Attach serves one attach stream of an entrypoint whose token is for the
// deployment, until the stream ends, is replaced by a newer one, or the node
// shuts down. Calling end must cancel ctx and interrupt each Recv and Send. A node may serve thousands
// of streams, so Attach starts no goroutine that lasts. The caller has to recover from panics.
func (r *Registry) Attach(ctx context.Context, end context.CancelCauseFunc, stream Stream, deploymentID string) error {
	leave, err := r.life.Join(end)
	if err != nil {
		return err
	}
	defer leave()
	a := &attachment{registry: r, Conn: attach.NewConn(stream, end), deployment: deploymentID}
	a.out.Sender = attach.NewSender(r.life, stream.Send, end, a.out.next)
	err = a.serve(ctx)
	if errors.Is(err, attach.ErrGoodbye) || errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// Idle returns the longer of two durations: since the last message came, and since the instance stopped
// reading what is sent to it.
func (a *attachment) Idle() time.Duration { return max(a.Conn.Idle(), a.out.Blocked()) }

// serve admits the instance, handles what it sends, and returns why the stream
// ends.
func (a *attachment) serve(ctx context.Context) error {
	first, err := a.RecvFirst(ctx)
	if err != nil {
		return err
	}
	hello := first.GetHello()
	if hello == nil {
		return errs.New(errs.Invalid, "attach instance: the first message is not hello")
	}
	deployment, err := a.registry.deployment(ctx, a.deployment)
	if err != nil {
		return err
	}
	if err := a.registry.admit(a, hello, deployment); err != nil {
		return err
	}
	err = attach.ErrPanic() // The deferred function sees this error only after a panic.
	defer func() { a.registry.leave(a, err) }()
	a.registry.subscribe(ctx, a, hello.GetHave(), deployment.GetApp())
	defer a.registry.unsubscribe(a)
	for {
		var up *entrypointpb.Up
		up, err = a.Recv(ctx)
		if err == nil {
			err = a.handle(up)
		}
		if err != nil {
			return err
		}
	}
}

// handle returns an error if the stream is to end.
func (a *attachment) handle(up *entrypointpb.Up) error {
	switch kind := up.GetKind().(type) {
	case *entrypointpb.Up_Logs:
		a.registry.addLogs(a.inst, kind.Logs)
	case *entrypointpb.Up_Child:
		a.registry.childChanged(a, kind.Child)
	case *entrypointpb.Up_Usage:
		a.registry.addUsage(a, kind.Usage)
	case *entrypointpb.Up_Ping:
		a.out.setPong()
	case *entrypointpb.Up_Goodbye:
		a.registry.goodbye(a, kind.Goodbye)
		return attach.ErrGoodbye
	case *entrypointpb.Up_Hello:
		return errs.New(errs.Invalid, "attach instance: a second hello")
	}
	return nil
}

// deployment returns the deployment's row. If this node lags behind, it waits a
// moment for the row.
func (r *Registry) deployment(ctx context.Context, id string) (*deploymentpb.Deployment, error) {
	bounded, cancel := context.WithTimeout(ctx, deploymentTimeout)
	defer cancel()
	for {
		watch := state.NewWatchSet()
		row := r.cfg.Node.Store.Read().Watch(watch).Deployment(id)
		switch {
		case row.GetStatus() == deploymentpb.Status_STATUS_DESTROYED:
			return nil, errs.New(errs.NotFound, "attach instance: deployment %s was destroyed", id)
		case row != nil:
			return row, nil
		}
		if watch.Wait(bounded) != nil {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			return nil, errs.New(errs.NotFound, "attach instance: there is no deployment %s", id)
		}
	}
}

// admit makes the attachment the instance's stream, in place of any older stream, and
// welcomes the instance.
func (r *Registry) admit(a *attachment, hello *entrypointpb.Hello, d *deploymentpb.Deployment) error {
	id := hello.GetInstanceId()
	generation := hello.GetGeneration()
	if err := attach.CheckHello("instance", id, generation); err != nil {
		return err
	}
	known := r.cfg.Node.Store.Read().Instance(id)
	if known != nil && known.GetDeploymentId() != d.GetId() {
		return errs.New(errs.PermissionDenied, "attach instance: %s belongs to another deployment", id)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	inst := r.byID[id]
	switch {
	case inst == nil:
		inst = &instance{id: id, deployment: d.GetId()}
	case inst.deployment != d.GetId():
		return errs.New(errs.PermissionDenied, "attach instance: %s belongs to another deployment", id)
	case generation <= inst.generation:
		return errs.New(errs.StaleAttempt,
			"attach instance: generation %d of %s is not newer than %d, which this node has seen",
			generation, id, inst.generation)
	}
	older := r.streams.Get(id)
	seenBefore := known != nil || inst.ring != nil
	if err := r.countAttach(d, seenBefore, older != nil); err != nil {
		return err
	}
	if err := r.streams.Put(id, a); err != nil {
		return err
	}
	if older != nil {
		known = older.row // This row may not be in the state yet.
		older.checks.stop()
		older.End(errs.New(errs.StaleAttempt, "attach instance: replaced by generation %d", generation))
	}
	inst.endMoved()
	if inst.ring == nil {
		inst.ring = logs.NewRing(r.cfg.RingBytes)
		r.byID[id] = inst
	}
	inst.generation = generation
	inst.left = time.Time{}
	a.inst = inst
	a.row = r.newRow(hello, d, known)
	r.recordAttach(a.row)
	a.network = hello.GetNetwork()
	a.knowsSleep = hello.GetChild().GetAsleep()
	a.checks.service = d.GetService()
	a.checks.listening = hello.GetChild().GetListening()
	r.restartChecks(a)
	a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Welcome{Welcome: &entrypointpb.Welcome{
		NodeId:        r.cfg.Node.ID,
		SendLogsAfter: inst.ring.Last(),
		ServerAddrs:   r.cfg.Node.Servers(),
		Drains:        true,
	}}})
	a.awaitRequestsBeforeStop(hello.GetChild())
	return nil
}

// leave removes the attachment from the registry, unless a newer stream has replaced it.
func (r *Registry) leave(a *attachment, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.streams.Remove(a.inst.id, a) {
		return
	}
	a.checks.stop()
	a.inst.left = time.Now()
	r.Usage.Remove(a.inst.id)
	r.quotas[a.deployment].attached--
	if a.inst.exited {
		a.inst.ring.Close()
	}
	if r.streams.Moving() || errs.Is(cause, errs.StaleAttempt) {
		a.inst.endMoved()
	}
	r.cfg.Node.Logger.Debug("instance left", "instance", a.inst.id, "generation", a.inst.generation, "cause", cause)
	if a.row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
		r.updateRow(a, func(row *deploymentpb.Instance) {
			row.State = deploymentpb.InstanceState_INSTANCE_STATE_DETACHED
		})
	}
}

// addUsage keeps the figures of an instance, unless a newer stream has replaced the attachment. The newer
// stream may have left already, and then nothing would remove the figures.
func (r *Registry) addUsage(a *attachment, u *entrypointpb.Usage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams.Get(a.inst.id) == a {
		r.Usage.Add(a.inst.id, usage.AppOf(a.row.GetApp()), u)
	}
}

func (r *Registry) childChanged(a *attachment, child *entrypointpb.ChildState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := a.row.GetRestartWanted()
	a.checks.listening = child.GetListening()
	started := child.GetPid() != a.row.GetChildPid() || child.GetStarts() != a.row.GetChildStarts()
	r.updateRow(a, func(row *deploymentpb.Instance) { setChild(row, child, a.row) })
	if started {
		r.restartChecks(a)
	}
	if !bytes.Equal(before, a.row.GetRestartWanted()) {
		a.resendGrant()
	}
	a.awaitRequestsBeforeStop(child)
}

// awaitRequestsBeforeStop lets the requests of an instance that is about to stop its child finish, and
// then tells the instance to go ahead. The caller holds Registry.mu.
func (a *attachment) awaitRequestsBeforeStop(child *entrypointpb.ChildState) {
	if !child.GetStopping() || a.stopping {
		return
	}
	a.stopping = true
	r := a.registry
	row := a.row
	r.life.Go(func() {
		if !a.checks.service.GetWorker() {
			r.cfg.Drain(r.life.Context(), row, true)
		}
		a.out.push(&entrypointpb.Down{Kind: &entrypointpb.Down_Drained{Drained: true}})
	})
}

func (r *Registry) goodbye(a *attachment, bye *entrypointpb.Goodbye) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a.inst.exited = true
	r.updateRow(a, func(row *deploymentpb.Instance) {
		row.State = deploymentpb.InstanceState_INSTANCE_STATE_EXITED
		row.ChildPid = 0
		row.RestartWanted = nil
		row.Phase = deploymentpb.Phase_PHASE_UNSPECIFIED
		row.PhaseReason = ""
		row.ExitCode = bye.GetExitCode()
		row.AskedToEnd = bye.GetAsked()
	})
}
