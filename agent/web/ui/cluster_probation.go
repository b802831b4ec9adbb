package ui

import (
	"waypoint/api/clusterpb"
	"waypoint/errs"
	"waypoint/protocol/upgrade"
)

// This file has the dialogs with which an admin decides when the probation of a release ends.

func readProbation(v *view) (*upgrade.Probation, error) {
	reply, err := clusterpb.NewClusterClient(v.conn).Members(v.ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return nil, err
	}

	p := upgrade.ProbationOfMembers(reply.GetMembers(), reply.GetActiveNodeVersion())
	if p == nil {
		return nil, errs.New(errs.Conflict, "no release is on probation")
	}
	return p, nil
}

func finalizeUpgradeDialog(v *view) (*dialog, error) {
	p, err := readProbation(v)
	if err != nil {
		return nil, err
	}

	d := &dialog{
		Title: "Finalize the upgrade to " + p.Release, Button: "Finalize", Back: backToCluster(),
		Effects:  []string{"The probation ends, and all features of this release are on. Everything continues to run."},
		Warnings: []string{"Afterward, the servers cannot go back to " + p.Previous + "."},
		Question: "Finalize the upgrade?",
	}
	d.run = func() (string, error) {
		_, err := clusterpb.NewClusterClient(v.changes()).FinalizeUpgrade(v.ctx, &clusterpb.FinalizeUpgradeRequest{})
		return d.Back.Path, err
	}
	return d, nil
}

func holdUpgradeDialog(v *view) (*dialog, error) {
	p, err := readProbation(v)
	if err != nil {
		return nil, err
	}

	d := &dialog{
		Title: "Keep " + p.Release + " on probation", Button: "Hold", Back: backToCluster(),
		Effects: []string{"The servers can go back to " + p.Previous + " until an admin finalizes the upgrade. " +
			"Some features of the new release wait for as long."},
	}
	d.run = func() (string, error) { return d.Back.Path, holdUpgrade(v, false) }
	return d, nil
}

func cancelHoldDialog(v *view) (*dialog, error) {
	p, err := readProbation(v)
	if err != nil {
		return nil, err
	}

	p.Held = false
	d := &dialog{Title: "End the hold", Button: "End the hold", Back: backToCluster(), Effects: []string{p.String()}}
	d.run = func() (string, error) { return d.Back.Path, holdUpgrade(v, true) }
	return d, nil
}

func holdUpgrade(v *view, cancel bool) error {
	_, err := clusterpb.NewClusterClient(v.changes()).HoldUpgrade(v.ctx, &clusterpb.HoldUpgradeRequest{Cancel: cancel})
	return err
}
