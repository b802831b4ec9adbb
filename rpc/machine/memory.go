package machine

import (
	"context"

	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
)

// plannedMemory returns the bytes that instances use on the caller's own machine, by their IDs. It has only the
// instances whose memory the cluster plans, or that can move. It leaves out what it cannot find out, because a report must not fail.
func (s *Service) plannedMemory(ctx context.Context) map[string]uint64 {
	token := call.From(ctx).TokenID
	// A machine service sees no project, and does not get these figures either.
	ctx = call.With(ctx, &call.Info{Scope: access.Everything(), Stale: true})
	tx, err := s.cfg.State.Read(ctx)
	if err != nil || !(tx.HasCopies() || tx.Evacuates()) {
		return nil
	}
	machine := tx.MachineOfToken(token).GetName()
	var planned []string
	for _, instance := range tx.Instances(nil, "", false) {
		d := tx.Deployment(instance.GetDeploymentId())
		if instance.GetMachine() == machine && (state.PlansMemory(d) || state.MovesMemory(d)) {
			planned = append(planned, instance.GetId())
		}
	}
	if len(planned) == 0 {
		return nil
	}
	all, err := s.memoryOfInstances(ctx)
	if err != nil {
		return nil
	}
	memory := map[string]uint64{}
	for _, id := range planned {
		if all[id] > 0 {
			memory[id] = all[id]
		}
	}
	return memory
}
