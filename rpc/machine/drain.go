package machine

import (
	"context"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/api/policypb"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Drain starts a drain, if the other machines can carry the machine's work.
func (s *Service) Drain(ctx context.Context, req *machinepb.DrainRequest) (*machinepb.DrainResponse, error) {
	info := call.From(ctx)
	byMachine := info.Caller == policypb.Caller_CALLER_MACHINE
	command := &commandpb.MachineDrain{
		Name:   req.GetName(),
		Id:     call.ID(ctx, 0),
		Reason: req.GetReason(),
		Force:  req.GetForce(),
	}
	if byMachine {
		command.Name = info.Subject
	}
	if err := names.Check("machine", command.GetName()); err != nil {
		return nil, err
	}
	info.Note("reason", strings.ToLower(strings.TrimPrefix(req.GetReason().String(), "REASON_")))
	// A machine that shuts down goes off in any case, and a machine service must not learn what runs in the cluster.
	if !byMachine && !req.GetForce() && req.GetReason() != machinepb.Drain_REASON_SHUTDOWN {
		if err := s.checkCarried(ctx, command.GetName(), req.GetReason()); err != nil {
			return nil, err
		}
	}
	rows, err := s.cfg.State.Write(ctx, &commandpb.Command_MachineDrain{MachineDrain: command})
	if err != nil {
		return nil, err
	}
	machine := proto.CloneOf(rows.GetMachine())
	if byMachine && machine != nil {
		machine.Ssh = ""
	}
	return &machinepb.DrainResponse{Machine: machine}, nil
}

// Resume gives a drained machine its work back.
func (s *Service) Resume(ctx context.Context, req *machinepb.ResumeRequest) (*machinepb.ResumeResponse, error) {
	if err := names.Check("machine", req.GetName()); err != nil {
		return nil, err
	}
	command := &commandpb.MachineResume{Name: req.GetName()}
	rows, err := s.cfg.State.Write(ctx, &commandpb.Command_MachineResume{MachineResume: command})
	if err != nil {
		return nil, err
	}
	return &machinepb.ResumeResponse{Machine: rows.GetMachine()}, nil
}
