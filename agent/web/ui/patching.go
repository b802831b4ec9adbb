package ui

import (
	"strings"

	"waypoint/api/machinepb"
	"waypoint/client/prepare"
)

// patching is the section of the cluster's page about the updates of the machines' systems.
type patching struct {
	Window   string // is a sentence
	Progress string // is empty unless a round runs
	Error    string // says why the last round has stopped
}

// newPatching returns nil if the cluster can patch none of its machines.
func newPatching(cluster *machinepb.ListResponse) *patching {
	if !canBePatched(cluster) {
		return nil
	}
	p := &patching{Window: patchingStep(cluster.GetSettings()).Text, Error: cluster.GetPatchRound().GetError()}
	if cluster.GetPatchRound().Runs() {
		p.Progress = prepare.DescribePatch(cluster)
	}
	return p
}

func backToCluster() pageLink { return pageLink{"Cluster", "/cluster"} }

// patchWindowDialog is the dialog of the first steps, for those who come from elsewhere.
func patchWindowDialog(v *view) (*dialog, error) {
	d, err := patchingDialog(v)
	if err == nil {
		d.Back = backToCluster()
	}
	return d, err
}

func patchDialog(v *view) (*dialog, error) {
	cluster, err := machinepb.NewMachineServiceClient(v.conn).List(v.ctx, &machinepb.ListRequest{})
	if err != nil {
		return nil, err
	}
	names := prepare.AllMachines(cluster.GetMachines())
	for _, name := range names {
		if err := prepare.CheckReboot(name, prepare.StatusOfMachine(cluster.GetMachines(), name)); err != nil {
			return nil, err
		}
	}
	force := v.PostFormValue("force")
	d := &dialog{
		Title: "Install system updates", Button: "Install now", Back: backToCluster(),
		Subject: strings.Join(names, " "),
		Effects: []string{"One at a time, each of these machines is drained, installs its updates, reboots and " +
			"is tested: " + strings.Join(names, ", ") + ". A machine that needs neither updates nor a reboot is skipped."},
		Fields: []dialogField{{
			Name: "force", Label: "Accept the interruption", Checkbox: true, Value: force,
			Hint: "Without this, the cluster refuses to patch a machine whose work the others cannot take over.",
		}},
	}
	if len(names) == 1 {
		d.warn("the cluster has only one machine, so your sites are down for a few minutes.")
	}
	d.run = func() (string, error) {
		request := &machinepb.PatchRequest{Names: names, Force: force != ""}
		_, err := machinepb.NewMachineServiceClient(v.changes()).Patch(v.ctx, request)
		return d.Back.Path, err
	}
	return d, nil
}

func cancelPatchDialog(v *view) (*dialog, error) {
	cluster, err := machinepb.NewMachineServiceClient(v.conn).List(v.ctx, &machinepb.ListRequest{})
	if err != nil {
		return nil, err
	}
	d := &dialog{
		Title: "Dismiss the patching failure", Button: "Dismiss", Back: backToCluster(),
		Effects: []string{"The cluster clears the error of the last round of patching, and patches in the patch window " +
			"again. A drained machine stays drained until you resume it."},
	}
	if cluster.GetPatchRound().Runs() {
		d.Title = "Stop patching"
		d.Button = "Stop"
		d.Subject = cluster.GetPatchRound().GetId()
		d.Effects = []string{"The machine that is being patched finishes, and no other machine is patched."}
	}
	d.run = func() (string, error) {
		_, err := machinepb.NewMachineServiceClient(v.changes()).Patch(v.ctx, &machinepb.PatchRequest{Cancel: true})
		return d.Back.Path, err
	}
	return d, nil
}
