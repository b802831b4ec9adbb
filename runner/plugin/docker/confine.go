package docker

import (
	"errors"
	"slices"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Confine implements plugin.Confinable.
func (b *Body) Confine(app plugin.App) error {
	p := app.Preview
	// If the servers have only loopback addresses, an app may get the machine's network, in which even the contained
	// capabilities reach the machine.
	b.ProjectNetwork = b.ProjectNetwork || len(b.Networks)+len(b.tuning().CapAdd) > 0
	plugin.LeaveOut(p, "networks", &b.Networks)
	plugin.LeaveOut(p, "labels", &b.Labels) // A proxy such as Traefik would send it the requests for production.
	if t := b.tuning(); slices.ContainsFunc(t.CapAdd, reachesMachine) {
		p.Warn("goes without the capabilities that need an allowance")
		t.CapAdd = slices.DeleteFunc(t.CapAdd, reachesMachine)
	}
	if b.Machine != nil {
		for _, power := range (&Body{Machine: b.Machine}).Demands(app).Powers {
			p.Warn("goes without " + power.Setting)
		}
		b.Machine = &Access{Standalone: b.Machine.isStandalone(), NetworkOf: b.Machine.NetworkOf}
	}
	spec := b.spec()
	err := spec.Confine(app)
	b.Volumes, b.ExternalVolumes, b.Binds = spec.Volumes, spec.ExternalVolumes, spec.Binds
	return err
}

// keepOffline takes the name servers from the body of an offline app. It refuses what the firewall cannot hold back,
// most of which Confine has removed.
func keepOffline(req *plugin.DeployRequest, b *Body) error {
	if !req.App.Offline {
		return nil
	}
	needsMachineNetwork := req.Entrypoint.Loopback() && !req.App.InternalNetworks
	if b.access().HostNetwork || b.access().Privileged || len(b.Networks) > 0 || needsMachineNetwork {
		return errs.New(errs.Conflict, "the app must reach nothing outside, but would share a network with its machine "+
			"or with other containers, so it cannot run here")
	}
	if b.access().NetworkOf == "" { // Otherwise it has the name servers of that app.
		b.Container = b.tuning()
		b.Container.DNS = []string{engine.OfflineNameserver().String()}
	}
	return nil
}

// Environments implements plugin.EnvironmentSetter.
func (b *Body) Environments() []map[string]string { return []map[string]string{b.StaticEnvironment} }

// Admit implements plugin.Confinable.
func (b *Body) Admit(app plugin.App) error {
	found := []error{b.spec().Admit(app), engine.AdmitLabels(app, b.Labels)}
	for _, name := range b.Networks {
		found = append(found, app.Require(allowance.OtherNetworks, "the network "+name))
	}
	return errors.Join(found...)
}
