package deployment

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
)

// located returns an instance with its machine and its volumes.
func located(tx *state.Tx, row *deploymentpb.Instance) *deploymentpb.Instance {
	d := tx.Deployment(row.GetDeploymentId())
	shown := proto.CloneOf(row)
	shown.Machine = machineOf(d, row)
	shown.Volumes = volumesOf(tx, d)
	return shown
}

// machineOf returns the name of an instance's machine, or "" if it is unknown. An instance that reports no
// machine is on the host that its deployment is bound to, if any.
func machineOf(d *deploymentpb.Deployment, i *deploymentpb.Instance) string {
	return cmp.Or(i.GetMachine(), d.GetHost())
}

// machinesOf returns the machines on which a deployment with these instances is known to run.
func machinesOf(d *deploymentpb.Deployment, instances []*deploymentpb.Instance) []string {
	var all []string
	if !d.GetEntrypoint() && d.GetInstances() > 0 && d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
		all = append(all, d.GetHost())
	}
	for _, i := range instances {
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			all = append(all, machineOf(d, i))
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(name string) bool { return name == "" })
}

// volumesOf returns the volumes of a deployment. It prefers the project's records, because a restore can move a
// volume. The project has no record of a new volume until the deployment has succeeded.
func volumesOf(tx *state.Tx, d *deploymentpb.Deployment) []*deploymentpb.Volume {
	var all []*deploymentpb.Volume
	for _, v := range d.GetStorage().GetVolumes() {
		current := tx.Project(d.GetApp().GetProject()).Volume(d.GetApp().GetWorkspace(), v.GetName())
		all = append(all, cmp.Or(current, v))
	}
	return all
}
