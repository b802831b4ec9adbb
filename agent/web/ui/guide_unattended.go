package ui

import (
	"cmp"
	"slices"

	"waypoint/api/machinepb"
	"waypoint/api/notifypb"
)

// loadUnattendedSteps returns the steps after which a cluster can be left alone.
func loadUnattendedSteps(v *view) ([]guideStep, error) {
	targets, err := notifypb.NewNotifyServiceClient(v.conn).ListTargets(v.ctx, &notifypb.ListTargetsRequest{})
	if err != nil {
		return nil, err
	}
	machines, err := machinepb.NewMachineServiceClient(v.conn).List(v.ctx, &machinepb.ListRequest{})
	if err != nil {
		return nil, err
	}
	steps := []guideStep{notifyStep(targets.GetTargets())}
	if canBePatched(machines) {
		steps = append(steps, patchingStep(machines.GetSettings()))
	}
	return steps, nil
}

func canBePatched(cluster *machinepb.ListResponse) bool {
	hasPackages := func(m *machinepb.Status) bool { return m.GetMachine().GetFacts().GetPackages() != nil }
	return slices.ContainsFunc(cluster.GetMachines(), hasPackages)
}

func notifyStep(targets []*notifypb.Target) guideStep {
	step := guideStep{ID: "notify", Title: "Notifications"}
	targets = slices.DeleteFunc(slices.Clone(targets), func(t *notifypb.Target) bool { return !t.IsForCluster() })
	if len(targets) == 0 {
		step.Text = "Nobody would be notified if a site, a backup or a machine failed."
		step.Links = []pageLink{{"Add a target", "/cluster/notifications/new"}}
		return step
	}
	step.Done = slices.ContainsFunc(targets, func(t *notifypb.Target) bool {
		return t.GetStatus().GetDeliveredAt() != nil && t.Problem() == ""
	})
	step.Text = "You are notified of problems, and reminded every week while they last."
	step.Links = []pageLink{{"See the targets", "/cluster/notifications"}}
	if !step.Done {
		step.Text = "No message has arrived yet. Send a test message to your target."
		step.Problem = targets[0].Problem()
	}
	return step
}

func patchingStep(settings *machinepb.Settings) guideStep {
	step := guideStep{ID: "patching", Title: "System updates", Done: !settings.IsPatchingUndecided()}
	step.Links = []pageLink{{"Choose a time", "/start/patching"}}
	switch {
	case settings.GetPatchWindow() != "":
		step.Text = "The machines install updates every week, from " + settings.GetPatchWindow() + "."
	case step.Done:
		step.Text = "You have turned the weekly updates off."
	default:
		step.Text = "Nothing updates Docker on the machines until you choose a weekly time for updates."
	}
	return step
}

func patchingDialog(v *view) (*dialog, error) {
	reply, err := machinepb.NewMachineServiceClient(v.conn).GetSettings(v.ctx, &machinepb.GetSettingsRequest{})
	if err != nil {
		return nil, err
	}
	window := entered(v, "window", cmp.Or(reply.GetSettings().GetPatchWindow(), machinepb.DefaultPatchWindow))
	d := &dialog{
		Title: "Install updates every week", Button: "Save", Back: backToGuide(),
		Effects: []string{
			"The machines install system updates one at a time, and reboot if an update requires it.",
			"With fewer than three machines, your sites are down for a few minutes in each week that has updates.",
		},
		Fields: []dialogField{
			{Name: "window", Label: "Day, time and zone", Value: window, Hint: `For example "sun 03:00 Europe/Berlin", or "off".`},
		},
	}
	d.run = func() (string, error) {
		if window == "off" {
			window = ""
		}
		_, err := machinepb.NewMachineServiceClient(v.changes()).SetSettings(v.ctx, &machinepb.SetSettingsRequest{PatchWindow: &window})
		return d.Back.Path, err
	}
	return d, nil
}
