package ui

import (
	"fmt"
	"strings"

	"waypoint/api/bucketpb"
	"waypoint/api/clusterpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
)

// This file has the dialogs with which an admin fixes a problem of the cluster.

// adminDialog is dialogForm for a dialog that only admins can send.
func adminDialog(path string, build func(*view) (*dialog, error)) form {
	return dialogForm(path, func(v *view) (*dialog, error) {
		if !v.Admin() {
			return nil, errs.New(errs.PermissionDenied, "this needs the role admin: ask an administrator")
		}
		return build(v)
	})
}

func backToOverview() pageLink { return pageLink{"Overview", "/"} }

func acceptClockDialog(v *view) (*dialog, error) {
	times, err := clusterpb.NewClusterClient(v.conn).AcceptClock(v.ctx, &clusterpb.AcceptClockRequest{Check: true})
	if err != nil {
		return nil, err
	}
	if !times.GetHeld() {
		return nil, errs.New(errs.Conflict, "the cluster's time follows the servers' clocks, so there is nothing to accept")
	}
	d := &dialog{
		Title: "Accept the time of the servers' clocks", Button: "Accept", Back: backToOverview(),
		Effects: []string{
			fmt.Sprintf("The cluster's time is %s, but most clocks show %s.",
				inUTC(times.GetClusterTime()), inUTC(times.GetClocks())),
		},
		Warnings: []string{"The cluster's time never goes backward, and it decides when backups expire. " +
			"If the clocks are wrong, correct them instead."},
		Question: "Are the clocks right?",
	}
	d.run = func() (string, error) {
		_, err := clusterpb.NewClusterClient(v.changes()).AcceptClock(v.ctx, &clusterpb.AcceptClockRequest{})
		return d.Back.Path, err
	}
	return d, nil
}

func clearMarkDialog(v *view) (*dialog, error) {
	d := &dialog{
		Title: "Continue with this cluster", Button: "Continue", Back: backToOverview(),
		Effects: []string{"One cluster was restored from the other's bucket. If you continue, both are fully active: each " +
			"runs its schedules, follows branches and images, and changes DNS records and certificates."},
		Warnings: []string{"While both clusters run, workers can run twice, and visitors can write to either one."},
		Question: "Is the other cluster off, or are both meant to run?",
	}
	d.run = func() (string, error) {
		_, err := bucketpb.NewBucketServiceClient(v.changes()).ClearMark(v.ctx, &bucketpb.ClearMarkRequest{})
		return d.Back.Path, err
	}
	return d, nil
}

func addCertificateDialog(v *view) (*dialog, error) {
	chain := entered(v, "chain", "")
	d := &dialog{
		Title: "Add a certificate", Button: "Add", Back: backToOverview(),
		Effects: []string{"All servers immediately use the certificate for the hosts that it lists. " +
			"It replaces any certificate whose first host name is the same."},
		Fields: []dialogField{
			{Name: "chain", Label: "Certificates", Multiline: true, Value: chain,
				Hint: "Paste them in PEM format: yours first, then the intermediate ones."},
			// The field has no value, so that no response contains the key.
			{Name: "key", Label: "Private key", Multiline: true, Hint: "Paste it in PEM format, without a passphrase."},
		},
	}
	d.run = func() (string, error) {
		request := &hostnamepb.AddCertificateRequest{Chain: []byte(chain), Key: []byte(entered(v, "key", ""))}
		reply, err := hostnamepb.NewHostnameServiceClient(v.changes()).AddCertificate(v.ctx, request)
		if warnings := reply.GetWarnings(); len(warnings) > 0 {
			err = errs.New(errs.Conflict, "the certificate was added, with a warning: %s", strings.Join(warnings, "; "))
		}
		return d.Back.Path, err
	}
	return d, nil
}

func replaceAuthorityDialog(v *view) (*dialog, error) {
	reply, err := clusterpb.NewClusterClient(v.conn).ListAuthorities(v.ctx, &clusterpb.ListAuthoritiesRequest{})
	if err != nil {
		return nil, err
	}
	d := &dialog{
		Title: "Replace the certificate authority", Button: "Replace", Back: backToOverview(),
		Effects: []string{"The leader makes a new certificate authority and gives it to all servers, which must be up. " +
			"Everything continues to run, and clients that pin the current authority keep working."},
		Question: "Replace the certificate authority?",
	}
	for _, authority := range reply.GetAuthorities() {
		d.Subject += authority.GetFingerprint() // A form that is sent twice must replace only one.
		if authority.GetEnds() {
			d.warn("clients that pin the oldest authority, " + authority.GetFingerprint() + ", stop working. " +
				`"waypoint operator ca list" shows them.`)
		}
	}
	d.run = func() (string, error) {
		_, err := clusterpb.NewClusterClient(v.changes()).ReplaceAuthority(v.ctx, &clusterpb.ReplaceAuthorityRequest{})
		return d.Back.Path, err
	}
	return d, nil
}

func resumeServerDialog(v *view) (*dialog, error) {
	name := v.PathValue("name")
	d := &dialog{
		Title: "Resume server " + name, Button: "Resume", Back: backToCluster(),
		Effects: []string{"The drain ends, and instances, runners and visitors can connect to this server again."},
	}
	d.run = func() (string, error) {
		_, err := clusterpb.NewClusterClient(v.changes()).Drain(v.ctx, &clusterpb.DrainRequest{Node: name, Cancel: true})
		return d.Back.Path, err
	}
	return d, nil
}
