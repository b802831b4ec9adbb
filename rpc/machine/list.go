package machine

import (
	"context"

	"waypoint/api/machinepb"
	"waypoint/api/policypb"
	"waypoint/rpc/call"
	"waypoint/rpc/machine/inventory"
	"waypoint/rpc/machine/list"
)

// List lists the machines, with those of their workloads that the caller may see.
func (s *Service) List(ctx context.Context, _ *machinepb.ListRequest) (*machinepb.ListResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	cluster := inventory.Gather(tx, s.cfg.Roster.Members(), s.cfg.Now())
	answer := &machinepb.ListResponse{Machines: list.Machines(cluster), Settings: tx.MachineSettings()}
	scope := call.From(ctx).Scope
	isAdmin := scope.Holds(policypb.Right_RIGHT_ADMINISTER) == nil
	for _, status := range answer.GetMachines() {
		machine := status.GetMachine()
		if !isAdmin {
			machine.Ssh = ""
			machine.TokenId = ""
			machine.SystemId = ""
		}
		if drain := machine.GetDrain(); drain != nil && !scope.All() {
			// These texts name the apps and databases of any project.
			drain.Waiting = nil
			drain.Error = ""
		}
	}
	return answer, nil
}
