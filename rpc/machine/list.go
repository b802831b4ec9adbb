package machine

import (
	"context"

	"waypoint/api/machinepb"
	"waypoint/api/policypb"
	"waypoint/rpc/call"
	"waypoint/rpc/diagnosis/cause"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/machine/list"
)

// List lists the machines, with their workloads and the causes, as far as the caller may see them.
func (s *Service) List(ctx context.Context, req *machinepb.ListRequest) (*machinepb.ListResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	cluster := s.gather(tx)
	answer := &machinepb.ListResponse{Machines: list.Machines(cluster), Settings: tx.MachineSettings()}
	if !inventory.ByHandOnOneMachine(tx) {
		answer.Causes = cause.Find(cluster)
	}
	if req.GetCheck() {
		answer.Check = s.checkOrSayWhyNot(ctx, tx, cluster, answer.GetMachines()...)
	}
	scope := call.From(ctx).Scope
	isAdmin := scope.Holds(policypb.Right_RIGHT_ADMINISTER) == nil
	if isAdmin {
		answer.PatchRound = tx.PatchRound()
	}
	for _, status := range answer.GetMachines() {
		machine := status.GetMachine()
		if !isAdmin {
			machine.Ssh = ""
			machine.TokenId = ""
			machine.SystemId = ""
		}
		if facts := machine.GetFacts(); facts != nil && !isAdmin {
			facts.Packages = nil // They say where the machine is vulnerable.
		}
		if facts := machine.GetFacts(); facts != nil && !scope.All() {
			facts.Incidents = nil // They name the apps of any project.
		}
		if drain := machine.GetDrain(); drain != nil && !scope.All() {
			// These texts name the apps and databases of any project.
			drain.Waiting = nil
			drain.Error = ""
		}
	}
	return answer, nil
}
