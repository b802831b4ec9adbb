package ui

import (
	"waypoint/api/machinepb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

func drainDialog(v *view) (*dialog, error) {
	p, err := readMachine(v)
	if err != nil {
		return nil, err
	}
	return p.dialog(v, "Drain", machinepb.Drain_REASON_MANUAL,
		"The machine then stays drained, even after a reboot, until you resume it.")
}

func rebootDialog(v *view) (*dialog, error) {
	p, err := readMachine(v)
	if err != nil {
		return nil, err
	}
	if err := prepare.CheckReboot(p.Name, p.Status); err != nil {
		return nil, err
	}
	return p.dialog(v, "Reboot", machinepb.Drain_REASON_REBOOT,
		"The machine then reboots, and gets its work back unless it was drained before.")
}

// dialog returns the dialog that starts a drain. The cluster refuses a drain that would stop something, unless the
// user accepts what the dialog has listed.
func (p *machinePage) dialog(v *view, verb string, reason machinepb.Drain_Reason, afterward string) (*dialog, error) {
	if !v.Admin() {
		return nil, errs.New(errs.PermissionDenied, "only admins may drain or reboot machines: ask an administrator")
	}
	d := &dialog{
		Title:   verb + " " + p.Name,
		Button:  verb,
		Back:    pageLink{p.Name, p.Path},
		Subject: p.GetMachine().GetFacts().GetBootId(),
		Effects: []string{
			"Apps, database primaries and replicated volumes move to the other machines.", afterward,
		},
	}
	for _, finding := range p.Findings {
		if finding.GetBlocksDrain() {
			d.Warnings = append(d.Warnings, finding.GetText()+"\n"+finding.GetRemedy())
			d.Subject += " " + finding.GetKind() + ":" + appName(finding.GetApp())
		}
	}
	interrupts := len(d.Warnings) > 0
	if interrupts {
		d.Fields = []dialogField{{
			Name: "force", Label: "Accept the interruption", Checkbox: true, Value: v.PostFormValue("force"),
			Hint: "The cluster then waits at most 2 minutes for other machines to take over.",
		}}
	}
	if interrupts || reason == machinepb.Drain_REASON_REBOOT {
		d.Name = p.Name
	}
	d.run = func() (string, error) {
		force := interrupts && v.PostFormValue("force") != ""
		request := &machinepb.DrainRequest{Name: p.Name, Reason: reason, Force: force}
		_, err := machinepb.NewMachineServiceClient(v.changes()).Drain(v.ctx, request)
		return p.Path, err
	}
	return d, nil
}

func resumeMachine(v *view) (string, error) {
	name := v.PathValue("name")
	_, err := machinepb.NewMachineServiceClient(v.changes()).Resume(v.ctx, &machinepb.ResumeRequest{Name: name})
	return machinePath(name), err
}
