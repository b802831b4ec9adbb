package exec

import (
	"context"
	"errors"
	"io"
	"net"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/internal/window"
	"waypoint/rpc/call"
	"waypoint/rpc/session/tunnel"
)

// Forward connects the caller with a port of an instance, until the instance closes its
// side of the connection.
func (s *Service) Forward(stream execpb.Exec_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	open := first.GetOpen()
	switch {
	case open == nil:
		return errs.New(errs.Invalid, "port-forward: the first message is not open")
	case open.GetInstanceId() == "" && (open.GetApp().GetProject() == "" || open.GetApp().GetApp() == ""):
		return errs.New(errs.Invalid, "port-forward: name an app or an instance")
	case open.GetPort() > 65535:
		return errs.New(errs.Invalid, "port-forward: %d is not a port", open.GetPort())
	}
	conn, instance, err := s.connect(stream, open)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	s.endWhenHeld(ctx, nil, instance, func(cause error) {
		end(cause)
		conn.Close()
	})
	if err := stream.Send(&execpb.ForwardOutput{Opened: instance}); err != nil {
		return err
	}
	// Nobody waits for this goroutine, because its Recv is interrupted only after the handler has returned.
	task.Start(func() { sendForwarded(conn, stream) }, func(error) { conn.Close() })
	buf := make([]byte, window.MaxBlock)
	for {
		n, err := conn.Read(buf)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if n > 0 {
			if err := stream.Send(&execpb.ForwardOutput{Data: buf[:n]}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errs.New(errs.Unavailable, "port-forward: the connection to instance %s was lost: %w", instance, err)
		}
	}
}

// connect connects to the port of the chosen instance.
func (s *Service) connect(stream execpb.Exec_ForwardServer, open *execpb.ForwardOpen) (net.Conn, string, error) {
	ctx := stream.Context()
	tx, err := s.view(ctx)
	if err != nil {
		return nil, "", err
	}
	isJob := call.From(ctx).Caller == policypb.Caller_CALLER_JOB
	if isJob && !isOfJob(ctx, tx, open.GetApp(), open.GetInstanceId()) {
		return nil, "", errs.New(errs.PermissionDenied, "port-forward: a job may only connect to instances of its own apps")
	}
	if err := checkHold(ctx, tx, open.GetApp(), open.GetInstanceId()); err != nil {
		return nil, "", err
	}
	row, err := choose(tx, &execpb.Open{App: open.GetApp(), InstanceId: open.GetInstanceId()}, nil)
	if err != nil {
		return nil, "", err
	}
	noteInstance(ctx, row)
	if d := tx.Deployment(row.GetDeploymentId()); state.HasWayBack(d) {
		// Otherwise a failure of the deployment would take back what the user writes.
		reach := &commandpb.Command_DeploymentReach{DeploymentReach: &commandpb.DeploymentReach{Id: d.GetId()}}
		if _, err := s.cfg.State.Write(ctx, reach); err != nil {
			return nil, "", err
		}
	}
	row = s.keepAwake(ctx, row)
	if home := s.home(row); home != row.GetNodeId() {
		row = proto.CloneOf(row)
		row.NodeId = home
	}
	conn, err := s.cfg.Connect(ctx, row, open.GetPort())
	var refused *tunnel.RefusedError
	if errors.As(err, &refused) {
		err = errs.New(errs.Conflict, "port-forward: %w", err)
	}
	return conn, row.GetId(), err
}

// sendForwarded writes what the caller sends to conn, and closes conn for writing when the caller
// has finished.
func sendForwarded(conn net.Conn, stream execpb.Exec_ForwardServer) {
	for {
		in, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			if half, ok := conn.(interface{ CloseWrite() error }); ok {
				_ = half.CloseWrite() // If the connection is lost, the reader in Forward reports it.
			}
			return
		}
		if err != nil {
			conn.Close()
			return
		}
		if _, err := conn.Write(in.GetData()); err != nil {
			return
		}
	}
}
