package machine

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/rpc/call"
)

const (
	// heartbeat is the longest time between two responses of Watch.
	heartbeat = 5 * time.Second
	// watchPause is the shortest time between two responses of Watch.
	watchPause = 50 * time.Millisecond
	// keySize is the length of a WireGuard key, in bytes.
	keySize = 32
)

// Report records the facts of the caller's own machine.
func (s *Service) Report(ctx context.Context, req *machinepb.ReportRequest) (*machinepb.ReportResponse, error) {
	if n := len(req.GetFacts().GetPublicKey()); n != 0 && n != keySize {
		return nil, errs.New(errs.Invalid, "the public key has %d bytes, but a WireGuard key has %d", n, keySize)
	}
	command := &commandpb.MachineReport{Facts: req.GetFacts()}
	if _, err := s.cfg.State.Write(ctx, &commandpb.Command_MachineReport{MachineReport: command}); err != nil {
		return nil, err
	}
	return &machinepb.ReportResponse{}, nil
}

// Watch tells a machine service what the cluster wants of the caller's own machine. Each response but a heartbeat
// is confirmed by a quorum, so that a server that lags or is cut off cannot order a reboot that was called off.
func (s *Service) Watch(_ *machinepb.WatchRequest, stream grpc.ServerStreamingServer[machinepb.WatchResponse]) error {
	ctx := stream.Context()
	var sent *machinepb.WatchResponse
	for {
		// The read also fails on a server that is cut off, and the machine service then turns to another one.
		tx, err := s.cfg.State.Read(ctx)
		if err != nil {
			return err
		}
		changes := state.NewWatchSet()
		wanted, err := s.wanted(tx.Watch(changes), call.From(ctx).TokenID)
		if err != nil {
			return err
		}
		response := wanted
		if proto.Equal(wanted, sent) {
			response = &machinepb.WatchResponse{Heartbeat: true}
		}
		if err := stream.Send(response); err != nil {
			return err
		}
		sent = wanted
		if task.Sleep(ctx, watchPause) == nil {
			changes.WaitTimeout(ctx, heartbeat)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// wanted returns what the machine service with the token needs to know. It lacks the machine's facts, so that
// a report causes no response, which could cause the next report.
func (s *Service) wanted(tx *state.Tx, tokenID string) (*machinepb.WatchResponse, error) {
	own := proto.CloneOf(tx.MachineOfToken(tokenID))
	if own == nil {
		return nil, errs.New(errs.Unauthenticated, "the token %s belongs to no machine of the cluster", tokenID)
	}
	own.Ssh = ""
	own.Facts = nil
	own.ReportedAt = nil
	response := &machinepb.WatchResponse{Machine: own, Settings: tx.MachineSettings(), ServerAddrs: s.cfg.Servers()}
	for _, other := range tx.Machines() {
		if other.GetName() == own.GetName() {
			continue
		}
		response.Peers = append(response.Peers, &machinepb.Peer{
			Name:      other.GetName(),
			Addr:      other.GetAddr(),
			MeshAddr:  other.GetMeshAddr(),
			PublicKey: other.GetFacts().GetPublicKey(),
		})
	}
	return response, nil
}
