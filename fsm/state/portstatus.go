package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/internal/access"
)

// CheckPort says whether a new deployment of an app could have a port. The state is PORT_STATE_PENDING if it could.
// The result names another owner only if that is in the app's project, or the reader may know of it.
func (tx *Tx) CheckPort(rules PortRules, app *apppb.Ref, spec *deploymentpb.PortSpec) *deploymentpb.PortStatus {
	status := &deploymentpb.PortStatus{App: app, Spec: spec, State: deploymentpb.PortState_PORT_STATE_PENDING}
	protocol, number := spec.GetProtocol(), spec.GetPublished()
	claim := tx.For(access.Everything()).PortClaim(protocol, number)
	user := rules.ReservedBy(protocol, number)
	switch {
	case user != "":
		status.State = deploymentpb.PortState_PORT_STATE_RESERVED
		status.Problem = fmt.Sprintf("port %s is not published, because it belongs to %s: publish another port",
			spec.Label(), user)
	case !rules.Allow(protocol, number):
		status.State = deploymentpb.PortState_PORT_STATE_CLOSED
		status.Problem = fmt.Sprintf("port %s is not published, because it is not open for apps: "+
			`if it is meant for the world, an admin runs "waypoint port open %[1]s"`, spec.Label())
	case claim != nil && !proto.Equal(claim.GetApp(), app):
		status.State = deploymentpb.PortState_PORT_STATE_TAKEN
		if tx.shows(claim) || claim.GetApp().GetProject() == app.GetProject() {
			status.Owner = claim.GetApp()
		}
		status.Problem = "port " + spec.Label() + " belongs to " + describeOwner(status.GetOwner(), app)
	}
	return status
}

// describeOwner names the owner of a port that an app wants, and says what to do. The owner is nil if it is hidden.
func describeOwner(owner, app *apppb.Ref) string {
	switch {
	case owner == nil:
		return `another project, see "waypoint port list": publish another port`
	case owner.GetProject() != app.GetProject():
		return fmt.Sprintf("app %s/%s in workspace %s: publish another port",
			owner.GetProject(), owner.GetApp(), owner.GetWorkspace())
	case owner.GetWorkspace() != app.GetWorkspace():
		return fmt.Sprintf("app %s in workspace %s: publish another port in this workspace, or none",
			owner.GetApp(), owner.GetWorkspace())
	}
	return fmt.Sprintf(`app %s: release that app without the port first, as with "waypoint up -app=%[1]s"; `+
		"if you have renamed it, add -remove-orphans", owner.GetApp())
}

// PortStatuses says what has become of the ports that the matching apps want, sorted by number.
func (tx *Tx) PortStatuses(ref *apppb.Ref) (list []*deploymentpb.PortStatus) {
	apps := tx.AppsWithPorts(ref)
	if len(apps) == 0 {
		return nil
	}
	rules := tx.PortRules()
	for _, app := range apps {
		for _, wanted := range tx.WantedPorts(app) {
			list = append(list, tx.portStatus(rules, wanted))
		}
	}
	slices.SortStableFunc(list, func(a, b *deploymentpb.PortStatus) int {
		return cmp.Compare(a.GetSpec().GetPublished(), b.GetSpec().GetPublished())
	})
	return list
}

func (tx *Tx) portStatus(rules PortRules, wanted WantedPort) *deploymentpb.PortStatus {
	d := wanted.Deployment
	status := tx.CheckPort(rules, d.GetApp(), wanted.PortSpec)
	if status.GetState() != deploymentpb.PortState_PORT_STATE_PENDING {
		return status
	}
	claim := tx.PortClaim(wanted.GetProtocol(), wanted.GetPublished())
	if claim == nil || !wanted.Claimable() {
		status.Problem = fmt.Sprintf(`port %s is open, but not published yet: run "waypoint up"`, wanted.Label())
		return status
	}
	if !wanted.Serves {
		return status
	}
	status.Spec = proto.CloneOf(wanted.PortSpec)
	status.Spec.Allow = claim.GetAllow()
	status.State = deploymentpb.PortState_PORT_STATE_PUBLISHED
	if wanted.GetProtocol() == deploymentpb.UDP {
		status.Addresses = withPort(tx.hostsOfInstances(d), claim.GetNumber())
	} else {
		tx.addListeners(status, claim)
	}
	return status
}

// addListeners adds what the servers have reported about a TCP port to its status.
func (tx *Tx) addListeners(status *deploymentpb.PortStatus, claim *portpb.Claim) {
	var hosts, failures []string
	for _, node := range tx.Nodes() {
		listener := claim.Listener(node.GetId())
		switch {
		case listener == nil || node.GetUrlAddr() == "":
		case listener.GetError() != "":
			failures = append(failures, fmt.Sprintf("server %s (%s)", node.GetName(), listener.GetError()))
		case tx.RemoteAddr(node).IsValid():
			hosts = append(hosts, tx.RemoteAddr(node).String())
		default:
			hostPort := node.GetUrlAddr()
			hosts = append(hosts, strings.Trim(hostPort[:max(0, strings.LastIndex(hostPort, ":"))], "[]"))
		}
	}
	slices.Sort(hosts)
	switch {
	case len(failures) > 0:
		status.State = deploymentpb.PortState_PORT_STATE_FAILED
		status.Problem = fmt.Sprintf("port %s cannot be used on %s: free it there, or publish another port",
			status.GetSpec().Label(), strings.Join(failures, ", "))
	case len(hosts) == 0:
		status.State = deploymentpb.PortState_PORT_STATE_STARTING
		status.Problem = fmt.Sprintf("no server listens on port %s yet; only those that serve URLs do",
			status.GetSpec().Label())
	default:
		hosts = append(tx.publicHost(claim.GetApp()), hosts...) // The name leads to all servers.
	}
	status.Addresses = withPort(hosts, claim.GetNumber())
}

// publicHost returns the first host of an app that is not below "localhost", or nothing.
func (tx *Tx) publicHost(app *apppb.Ref) []string {
	for _, h := range tx.Hostnames(app) {
		if tx.serves(h) && !IsLocalHost(tx.HostOf(h)) {
			return []string{tx.HostOf(h)}
		}
	}
	return nil
}

// hostsOfInstances returns the addresses, or else the names, of the machines on which a deployment runs.
func (tx *Tx) hostsOfInstances(d *deploymentpb.Deployment) (hosts []string) {
	for _, instance := range tx.InstancesOfDeployment(d.GetId()) {
		if instance.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || instance.GetMachine() == "" {
			continue
		}
		machine := tx.Machine(instance.GetMachine())
		candidates := append(slices.Clone(machine.GetPublicAddrs()), machine.GetAddr(), instance.GetMachine())
		hosts = append(hosts, cmp.Or(candidates...))
	}
	slices.Sort(hosts)
	return hosts
}

// withPort returns HOST:PORT for each host. It leaves out a host that repeats the one before.
func withPort(hosts []string, port uint32) (addrs []string) {
	for _, host := range slices.Compact(hosts) {
		if addr, err := netip.ParseAddr(host); err == nil && addr.Is6() {
			host = "[" + host + "]"
		}
		addrs = append(addrs, fmt.Sprintf("%s:%d", host, port))
	}
	return addrs
}
