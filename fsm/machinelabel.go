package fsm

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/placement"
)

// The labels of all machines are in one row, so they need limits.
const (
	maxLabels          = 32
	maxLabeledMachines = 256
)

// machineLabel changes the labels of a machine. They belong to its name, and so pass to a successor of that name.
func machineLabel(o *op, c *commandpb.MachineLabel) (*commandpb.Result, error) {
	request := c.GetRequest()
	name := request.GetName()
	if name == "" {
		return nil, errs.New(errs.Invalid, "the command names no machine")
	}
	before := o.PlacementOf(name)
	after := before
	after.Labels = map[string]string{}
	maps.Copy(after.Labels, before.Labels)
	maps.Copy(after.Labels, request.GetSet())
	for _, key := range request.GetDelete() {
		delete(after.Labels, key)
	}
	if maps.Equal(after.Labels, before.Labels) {
		return unchanged(name), nil
	}
	row := proto.CloneOf(o.MachineSettings())
	row.Labels = slices.DeleteFunc(row.Labels, func(l *machinepb.Labels) bool {
		return strings.EqualFold(l.GetMachine(), name)
	})
	if len(after.Labels) > 0 {
		row.Labels = append(row.Labels, &machinepb.Labels{Machine: name, Values: after.Labels})
	}
	if len(after.Labels) > maxLabels || len(row.GetLabels()) > maxLabeledMachines {
		return nil, errs.New(errs.Exhausted, "%d machines may each have %d labels: delete some",
			maxLabeledMachines, maxLabels)
	}
	if !request.GetForce() {
		if err := checkKeepsApps(o, before, after); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(row.Labels, func(a, b *machinepb.Labels) int {
		return strings.Compare(a.GetMachine(), b.GetMachine())
	})
	state.Put(o.WriteTx, row)
	advanceWorkspaces(o, o.AllCopies()) // A takeover may have been waiting for a machine that matches.
	return done(name), nil
}

// checkKeepsApps refuses labels with which an app would have to leave a machine that it depends on. The swarm stops
// the instances there at once, whether or not they can start elsewhere.
func checkKeepsApps(o *op, before, after placement.Machine) error {
	for _, project := range o.Projects() {
		for _, d := range o.ServingInProject(project.GetName()) {
			rules := d.GetDemands().GetPlacement()
			if before.Matches(rules) && !after.Matches(rules) && dependsOnMachine(o, d, before.Name) {
				return errs.New(errs.Conflict, "app %s of project %s in workspace %s depends on %s, which would no "+
					"longer match its placement (%s): deploy it with another placement first, or add -force to stop "+
					"it there", d.GetApp().GetApp(), project.GetName(), d.GetApp().GetWorkspace(), before.Name,
					placement.Describe(rules))
			}
		}
	}
	return nil
}

// dependsOnMachine reports whether a deployment has instances or volumes on a machine.
func dependsOnMachine(o *op, d *deploymentpb.Deployment, machine string) bool {
	hosts := []string{d.GetHost()}
	for _, instance := range o.InstancesOfDeployment(d.GetId()) {
		if instance.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			hosts = append(hosts, instance.GetMachine())
		}
	}
	for _, id := range d.GetStorage().GetMountedCopies() {
		hosts = append(hosts, o.Copies(id).GetWriter())
	}
	project := o.Project(d.GetApp().GetProject())
	for _, v := range d.GetStorage().GetVolumes() {
		hosts = append(hosts, project.Volume(d.GetApp().GetWorkspace(), v.GetName()).GetHost())
	}
	isMachine := func(host string) bool { return strings.EqualFold(host, machine) }
	return slices.ContainsFunc(hosts, isMachine)
}
