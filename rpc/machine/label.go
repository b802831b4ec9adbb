package machine

import (
	"context"
	"maps"
	"slices"
	"strings"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/placement"
	"waypoint/rpc/call"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/names"
)

// Label sets and deletes labels of a machine.
func (s *Service) Label(ctx context.Context, req *machinepb.LabelRequest) (*machinepb.LabelResponse, error) {
	var set []string
	for _, key := range slices.Sorted(maps.Keys(req.GetSet())) {
		if err := placement.CheckLabel(key, req.GetSet()[key]); err != nil {
			return nil, errs.New(errs.Invalid, "%w", err)
		}
		set = append(set, key+"="+req.GetSet()[key])
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	name := req.GetName()
	machines := inventory.Gather(tx, s.cfg.Roster.Members(), s.cfg.Now()).Machines
	isKnown := slices.ContainsFunc(machines, func(m *inventory.Machine) bool { return m.Name == name })
	// The labels of a machine that was removed can still be deleted.
	if !isKnown && machinepb.LabelsOf(tx.MachineSettings().GetLabels(), name) == nil {
		return nil, errs.New(errs.NotFound, `there is no machine %q: see "waypoint machine list"`, names.Short(name))
	}
	call.From(ctx).Note("machine", name)
	call.From(ctx).Note("set", strings.Join(set, ","))
	call.From(ctx).Note("delete", strings.Join(req.GetDelete(), ","))
	command := &commandpb.Command_MachineLabel{MachineLabel: &commandpb.MachineLabel{Request: req}}
	rows, err := s.cfg.State.Write(ctx, command)
	if err != nil {
		return nil, err
	}
	values := machinepb.LabelsOf(rows.GetMachineSettings().GetLabels(), name)
	return &machinepb.LabelResponse{Labels: &machinepb.Labels{Machine: name, Values: values}}, nil
}
