package exec

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/task"
)

// home returns the node that the instance is attached to. It returns this node if the instance is attached here, even
// if the cluster has not recorded it yet, and otherwise the node in its row.
func (s *Service) home(row *deploymentpb.Instance) string {
	if here := s.cfg.Row(row.GetId()); here.GetGeneration() > row.GetGeneration() {
		return s.cfg.NodeID
	}
	return row.GetNodeId()
}

// runAtHome runs the session at the instance's home, which must answer within
// the given time.
func (s *Service) runAtHome(
	ctx context.Context, row *deploymentpb.Instance, open *execpb.Open, client *callerStream, within time.Duration,
) error {
	open = proto.CloneOf(open)
	open.App = row.GetApp()
	open.InstanceId = row.GetId()
	noteInstance(ctx, row)
	nodeID := s.home(row)
	if nodeID == s.cfg.NodeID {
		return s.cfg.Local.Exec(ctx, open, client)
	}
	conn, err := s.cfg.Peer(nodeID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(within, func() {
		cancel(errs.New(errs.Unavailable, "exec: the instance's home node has not answered within %s", within))
	})
	defer silent.Stop()
	stream, err := nodepb.NewNodeServiceClient(conn).Exec(ctx)
	if err != nil {
		return errs.FromStatus(err)
	}
	if err := stream.Send(&execpb.Input{Kind: &execpb.Input_Open{Open: open}}); err != nil && !errors.Is(err, io.EOF) {
		return errs.FromStatus(err)
	}
	// Input waits until the instance has answered, so that another home can be
	// tried if the session has not reached the instance.
	out, err := stream.Recv()
	if err != nil {
		return unanswered(open, err, lost(ctx, err))
	}
	silent.Stop()
	client.begin()
	var inputs task.WaitGroup
	defer inputs.Wait()
	defer cancel(nil)
	inputs.Go(func() { sendInputs(ctx, stream, client) })
	for {
		if err := client.Send(out); err != nil {
			return err
		}
		out, err = stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return lost(ctx, err)
		}
	}
}

// unanswered returns the error of a session that was sent to another node and has produced no
// output. Unless that node itself has answered with the error, the command may have been started.
func unanswered(open *execpb.Open, err, cause error) error {
	if open.GetResume() != nil || errs.Answered(err) {
		return cause
	}
	return errs.New(errs.OutcomeUnknown,
		"exec: the command may have been started, check before you run it again: %w", cause)
}

// lost returns the error of a session whose stream to the home node has failed with err.
func lost(ctx context.Context, err error) error {
	if errs.Is(context.Cause(ctx), errs.Unavailable) {
		return context.Cause(ctx)
	}
	if errors.Is(err, io.EOF) {
		return errs.New(errs.Unavailable, "exec: the instance's home node closed the session without an exit code")
	}
	return errs.FromStatus(err)
}

// sendInputs forwards input until the session has ended. If the caller
// disconnects, the end of the stream notifies the home node.
func sendInputs(ctx context.Context, stream nodepb.NodeService_ExecClient, client *callerStream) {
	for {
		in, err := client.recv(ctx)
		if errors.Is(err, io.EOF) {
			_ = stream.CloseSend()
		}
		if err != nil {
			return
		}
		if stream.Send(in) != nil {
			return
		}
	}
}
