package machine

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/task"
	"waypoint/rpc/call"
)

const (
	// heartbeat is the longest time between two responses of Watch. It must be below fenced.Silence.
	heartbeat = 5 * time.Second
	// watchPause is the shortest time between two looks of Watch at the state.
	watchPause = 20 * time.Millisecond
	// keySize is the length of a WireGuard key, in bytes.
	keySize = 32
)

// Report records the facts of the caller's own machine.
func (s *Service) Report(ctx context.Context, req *machinepb.ReportRequest) (*machinepb.ReportResponse, error) {
	if n := len(req.GetFacts().GetPublicKey()); n != 0 && n != keySize {
		return nil, errs.New(errs.Invalid, "the public key has %d bytes, but a WireGuard key has %d", n, keySize)
	}
	command := &commandpb.MachineReport{Facts: req.GetFacts(), InstanceMemory: s.plannedMemory(ctx)}
	_, err := s.cfg.State.Write(ctx, &commandpb.Command_MachineReport{MachineReport: command})
	if err != nil && !s.isRecorded(ctx, err) {
		return nil, err
	}
	return &machinepb.ReportResponse{}, nil
}

// isRecorded reports whether a report was refused because an earlier try of it has succeeded. Each server measures the
// instances anew, so the state machine does not recognize the repeated command.
func (s *Service) isRecorded(ctx context.Context, refusal error) bool {
	if !errs.Is(refusal, errs.Conflict) {
		return false
	}

	info := call.From(ctx)
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return false
	}
	earlier := tx.Request(info.TokenID, info.RequestID)
	return earlier != nil && earlier.GetResult().GetError() == nil
}

// Watch tells a machine service what the cluster wants of the caller's own machine. Each response but a heartbeat
// is confirmed by a quorum, so that a server that lags or is cut off cannot order a reboot that was called off.
func (s *Service) Watch(_ *machinepb.WatchRequest, stream grpc.ServerStreamingServer[machinepb.WatchResponse]) error {
	ctx := stream.Context()
	var sent *machinepb.WatchResponse
	for {
		s.watchedAt.Store(call.From(ctx).TokenID, time.Now())
		// The read also fails on a server that is cut off, and the machine service then turns to another one.
		tx, err := s.cfg.State.Read(ctx)
		if err != nil {
			return err
		}
		wanted, err := s.wanted(tx, call.From(ctx).TokenID)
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
		s.awaitNews(ctx, sent)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// awaitNews returns when this server's state has other wishes than those that were sent, or a heartbeat is due. The
// changes that concern only other machines cost no round of the servers.
func (s *Service) awaitNews(ctx context.Context, sent *machinepb.WatchResponse) {
	ctx, cancel := context.WithTimeout(ctx, heartbeat)
	defer cancel()
	for task.Sleep(ctx, watchPause) == nil {
		changes := state.NewWatchSet()
		wanted, err := s.wanted(s.cfg.State.ReadLocal(ctx).Watch(changes), call.From(ctx).TokenID)
		if err != nil || !proto.Equal(wanted, sent) || changes.Wait(ctx) != nil {
			return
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
	if authority := tx.Authority(); authority != nil {
		response.Authorities = state.Trusted(authority)
	}
	response.OpenTcpPorts = openTCPPorts(tx.For(access.Everything()), own)
	response.ClosedUdpPorts = closedUDPPorts(tx.For(access.Everything()))
	response.MachineAddrs = machineAddrs(tx)
	response.ServerPorts = serverPorts(tx, response.GetServerAddrs())
	response.KeepOffline = tx.For(access.Everything()).HasOffline()
	round := tx.PatchRound()
	if round.Runs() && !round.GetRebootOnly() && slices.Contains(round.GetPending(), own.GetName()) {
		response.PatchRoundId = round.GetId()
	}
	var deposed []string
	// A machine service sees no project, but it sees the volumes that its machine holds.
	for _, v := range tx.For(access.Everything()).AllCopies() {
		deposed = append(deposed, v.GetDeposed()...)
		if v.Holder(own.GetName()) != nil {
			response.Volumes = append(response.Volumes, v)
			if state.IsJournaled(tx.For(access.Everything()), v) {
				response.JournaledVolumes = append(response.JournaledVolumes, v.GetId())
			}
		}
	}
	for _, other := range tx.Machines() {
		if largest := other.GetFacts().GetLimits().GetLargestBytes(); largest > 0 {
			response.LargestBytes = append(response.LargestBytes, largest)
		}
		if other.GetName() == own.GetName() {
			continue
		}
		response.Peers = append(response.Peers, &machinepb.Peer{
			Name:      other.GetName(),
			Addr:      other.GetAddr(),
			MeshAddr:  other.GetMeshAddr(),
			PublicKey: other.GetFacts().GetPublicKey(),
			StoreKey:  other.GetFacts().GetStore().GetKey(),
			Down:      !state.StatusOf(other).Reachable,
			Deposed:   slices.Contains(deposed, other.GetName()),
			Isolated:  tx.MachineStatus(other.GetName()).Fenced,
			HasServer: other.GetServer() != "",
		})
	}
	return response, nil
}
