package exec

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/internal/window"
	"waypoint/rpc/session/attach"
)

const (
	closeWait   = 5 * time.Second // how long to wait for the exit code after the client has closed the session
	exitAckWait = 2 * time.Second // how long to wait for the client to acknowledge the exit
)

// relay connects the client of a session with its instance, until either stream ends.
type relay struct {
	id          string
	token       string                 // id of the token that opened the session
	row         *deploymentpb.Instance // the row of the instance
	record      *record                // nil if the session is not recorded
	end         context.CancelCauseFunc
	moved       <-chan struct{} // closed when the session must be resumed over another connection
	unconfirmed atomic.Bool     // the command may have been started, but the instance has not confirmed it
	reached     bool            // the session was sent to the instance
	accepted    bool            // the instance has answered; guarded by Sessions.mu
	instance    chan Stream     // gets the entrypoint's stream; of capacity 1
	done        chan struct{}   // closed at the end
}

// pump carries both directions until one of them ends the session. Each holds one
// message at a time; flow control of the streams does the rest.
func (r *relay) pump(
	ctx context.Context, life *attach.Lifetime, open *execpb.Open, client Client, stream Stream,
) error {
	if err := stream.Send(&execpb.Input{Kind: &execpb.Input_Open{Open: open}}); err != nil {
		return errLost(err)
	}
	if open.GetResume() == nil {
		r.unconfirmed.Store(true)
		r.record.start() // The start is recorded whatever the instance answers.
	}
	outputs := make(chan error, 1)
	inputs := make(chan error, 1)
	closed := make(chan struct{}, 1)
	runOutput := func() { outputs <- task.Protect(func() error { return r.pumpOutput(client, stream) }) }
	runInput := func() { inputs <- task.Protect(func() error { return pumpInput(ctx, client, stream, closed) }) }
	if !life.Go(runOutput) || !life.Go(runInput) {
		return attach.ErrShutdown()
	}
	var late <-chan time.Time
	for {
		select {
		case err := <-outputs:
			if err == nil && inputs != nil {
				await(ctx, inputs, exitAckWait)
			}
			return err
		case err := <-inputs:
			if err != nil {
				return err
			}
			inputs = nil
		case <-closed:
			timer := time.NewTimer(closeWait)
			defer timer.Stop()
			late = timer.C
		case <-late:
			return errs.New(errs.Unavailable,
				"exec: session closed; the instance has not reported the exit code within %s", closeWait)
		case <-r.moved:
			return r.errMoved()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// await waits for a direction to end, at most for limit.
func await(ctx context.Context, direction <-chan error, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-direction:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// pumpOutput returns nil after the last message of the session.
func (r *relay) pumpOutput(client Client, stream Stream) error {
	for {
		up, err := stream.Recv()
		if err != nil {
			return errLost(err)
		}
		out := up.GetOutput()
		if out == nil {
			continue
		}
		r.unconfirmed.Store(false)
		if err := client.Send(out); err != nil {
			return err
		}
		if out.GetExit() != nil || out.GetRefused() != nil {
			return nil
		}
	}
}

// pumpInput returns nil after the client has acknowledged the exit, because nothing can follow. It
// signals on closed when the client closes the session.
func pumpInput(ctx context.Context, client Client, stream Stream, closed chan<- struct{}) error {
	for {
		message, err := client.Recv()
		if errors.Is(err, io.EOF) { // The client sends no more, but still reads.
			<-ctx.Done()
			err = context.Cause(ctx)
		}
		if err != nil {
			return errs.New(errs.Canceled, "exec: the client has disconnected: %w", err)
		}
		if n := len(message.GetStdin()); n > window.MaxBlock {
			return errs.New(errs.Invalid,
				"exec: a message has %d bytes of input, at most %d are allowed", n, window.MaxBlock)
		}
		if err := stream.Send(message); err != nil {
			return errLost(err)
		}
		if message.GetClose() {
			task.Wake(closed)
		}
		if message.GetAck().GetExit() {
			return nil
		}
	}
}

func (r *relay) errMoved() error {
	return errs.New(errs.Unavailable, "exec: instance %s has moved to another connection", r.row.GetId())
}

func errLost(err error) error {
	return errs.New(errs.Unavailable, "exec: the connection to the instance was lost: %w", err)
}
