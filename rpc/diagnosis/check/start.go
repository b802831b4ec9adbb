package check

import (
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/rpc/diagnosis/inventory"
)

const awaitImage = `wait until the other machines have copied it; "journalctl -u waypoint-runner" there says what fails`

// checkStarts checks what a start on another machine needs: the image, and the address of a server that is up.
func (k *checker) checkStarts() {
	for _, app := range k.Apps {
		if !app.Platform.Moves() || app.Replicas == 0 {
			continue
		}
		k.checkImage(inventory.Title("app", app.Ref), app.Ref, app.Deployment)
		k.checkFixedServers(app)
	}
	for _, db := range k.Databases {
		if len(db.Members) > 1 {
			k.checkImage(inventory.Title("database", db.Ref), db.Ref, db.ID)
		}
	}
}

// checkImage checks that two managers have the image of a deployment or a database.
func (k *checker) checkImage(name string, ref *apppb.Ref, id string) {
	managers := k.where(func(m *inventory.Machine) bool { return isManager(m) && m.RunnerConnected() })
	var holders []string
	isReportedMissing := false
	for _, m := range managers {
		report := m.Runner.Services
		switch {
		case report == nil:
			return // A runner of release 0.3 may have the image.
		case slices.Contains(report.GetMissingImages(), id):
			isReportedMissing = true
		case report.GetComplete():
			holders = append(holders, m.Name)
		}
	}
	switch {
	case len(holders) == 1 && len(managers) > 1: // The finding about the quorum says it all for a single manager.
		k.add(holders[0], outage(OnlyImage, ref, name+" cannot start elsewhere: only this machine has its image", awaitImage))
	case len(holders) == 0 && isReportedMissing:
		remedy := `bring back the machine that has it, or build it again with "waypoint up -force"`
		f := outage(OnlyImage, ref, name+" cannot start elsewhere: no manager that is up has its image", remedy)
		f.BlocksDrain = false
		k.addGeneral(f)
	}
}

// checkFixedServers is for an app whose deployment or entrypoint is from before release 0.4. Runners give such a
// deployment today's servers only when all its instances are lost. That is enough for the members of databases, each of
// which is a service.
func (k *checker) checkFixedServers(app inventory.App) {
	servers := k.where((*inventory.Machine).ServerResponds)
	known := slices.Clone(servers)
	var reason string
	if addrs := k.fixedServers(app.Deployment); addrs != nil {
		known = slices.DeleteFunc(known, func(m *inventory.Machine) bool { return !slices.Contains(addrs, m.Server.Addr) })
		reason = "it was deployed before release 0.4, and knows only " + enumerate(addrs, "and")
	} else if !app.ServersFixedAt.IsZero() {
		known = slices.DeleteFunc(known, func(m *inventory.Machine) bool { return m.Server.JoinedAt.After(app.ServersFixedAt) })
		reason = "its image has an entrypoint from before release 0.4, which knows no server that has joined later"
	}
	if len(known) > 1 || len(known) == len(servers) {
		return
	}
	text := fmt.Sprintf("new instances of %s find no server: %s", inventory.Title("app", app.Ref), reason)
	f := outage(FixedServers, app.Ref, text, `deploy it again with "waypoint up -force"`)
	f.BlocksDrain = false
	if len(known) == 1 {
		k.add(known[0].Name, f)
	} else {
		k.addGeneral(f)
	}
}

// fixedServers returns the only servers that the new instances of a deployment know, or nil if they find all.
func (k *checker) fixedServers(deployment string) []string {
	for _, m := range k.where((*inventory.Machine).RunnerConnected) {
		for _, fixed := range m.Runner.Services.GetFixedServers() {
			if fixed.GetDeploymentId() == deployment {
				return fixed.GetServerAddrs()
			}
		}
	}
	return nil
}
