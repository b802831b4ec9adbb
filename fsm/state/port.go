package state

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
)

// These are the ports that Waypoint's programs have by default. Like all reserved ports, they must never
// change, because all nodes must agree on which ports apps can own.
const (
	firstOwnPort = 9701
	lastOwnPort  = 9707
)

func portClaimTable() *table[*portpb.Claim] {
	return &table[*portpb.Claim]{
		name: "port_claims",
		id:   func(k key, c *portpb.Claim) key { return k.port(c.GetProtocol(), c.GetNumber()) },
		indexes: []index[*portpb.Claim]{
			{name: "app", key: func(k key, c *portpb.Claim) key { return k.ref(c.GetApp()) }},
		},
	}
}

func (k key) port(protocol string, number uint32) key { return k.str(protocol).num(uint64(number)) }

// portsIndex has the deployments that have ports and are not destroyed, by app.
func portsIndex() index[*deploymentpb.Deployment] {
	return index[*deploymentpb.Deployment]{name: "ports", key: func(k key, d *deploymentpb.Deployment) key {
		if len(d.GetPorts()) == 0 || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			return nil
		}
		return k.ref(d.GetApp())
	}}
}

// PortClaim returns the claim of the app that owns a port, or nil.
func (tx *Tx) PortClaim(protocol string, number uint32) *portpb.Claim {
	return tx.tables.portClaims.get(tx, key{}.port(protocol, number))
}

// PortClaims lists the claims of one protocol, sorted by number.
func (tx *Tx) PortClaims(protocol string) []*portpb.Claim {
	return slices.Collect(tx.tables.portClaims.ascend(tx, primary, key{}.str(protocol)))
}

// PortClaimsOf lists the claims of an app in a workspace.
func (tx *Tx) PortClaimsOf(app *apppb.Ref) []*portpb.Claim {
	return slices.Collect(tx.tables.portClaims.ascend(tx, "app", key{}.ref(app)))
}

// AppsWithPorts lists the matching apps of which any deployment has ports, sorted.
func (tx *Tx) AppsWithPorts(ref *apppb.Ref) (apps []*apppb.Ref) {
	for d := range tx.tables.deployments.ascend(tx, "ports", refPrefix(ref)) {
		isListed := len(apps) > 0 && proto.Equal(apps[len(apps)-1], d.GetApp())
		if !isListed && matches(ref, d.GetApp()) {
			apps = append(apps, d.GetApp())
		}
	}
	return apps
}

// WantedPort is a port with the deployment that has it.
type WantedPort struct {
	*deploymentpb.PortSpec
	Deployment *deploymentpb.Deployment
	Serves     bool // the deployment is the one that serves its app
}

// Claimable reports whether owning the port would be of use. A UDP port that the platform was not asked to publish
// needs a new deployment first.
func (w WantedPort) Claimable() bool { return w.GetProtocol() == deploymentpb.TCP || w.GetOnMachines() }

// WantedPorts lists the ports of the deployment that serves an app, followed by the further ports of its newest
// deployment, which may be released next.
func (tx *Tx) WantedPorts(app *apppb.Ref) (wanted []WantedPort) {
	serving := tx.ServingDeployment(app)
	for _, spec := range serving.GetPorts() {
		wanted = append(wanted, WantedPort{spec, serving, true})
	}
	for _, newest := range tx.Deployments(app, false, 1) {
		if newest.GetStatus() == deploymentpb.Status_STATUS_FAILED {
			continue
		}
		for _, spec := range newest.GetPorts() {
			at := slices.IndexFunc(serving.GetPorts(), spec.Collides)
			if at < 0 {
				wanted = append(wanted, WantedPort{spec, newest, false})
			} else if spec.GetOnMachines() && !wanted[at].Claimable() {
				wanted[at] = WantedPort{spec, newest, false}
			}
		}
	}
	return wanted
}

// PortRules say which ports apps may own.
type PortRules struct {
	Open []*portpb.Range
	// reserved says what has each port that no app can get.
	reserved map[portKey]string
}

type portKey struct {
	protocol string
	number   uint32
}

// ReservedBy returns what keeps apps from a port although its range may be open, such as "sshd", or "".
func (r PortRules) ReservedBy(protocol string, number uint32) string {
	if number >= firstOwnPort && number <= lastOwnPort {
		return "Waypoint"
	}
	return r.reserved[portKey{protocol, number}]
}

// Allow reports whether an app may own a port.
func (r PortRules) Allow(protocol string, number uint32) bool {
	return portpb.Contains(r.Open, protocol, number) && r.ReservedBy(protocol, number) == ""
}

// PortRules returns the ranges that admins have opened, and the ports that the machines need for themselves.
func (tx *Tx) PortRules() PortRules {
	const tcp, udp = deploymentpb.TCP, deploymentpb.UDP
	const swarm = "the Docker swarm"
	settings := tx.MachineSettings()
	reserved := map[portKey]string{
		{tcp, 2377}: swarm, {tcp, 7946}: swarm, {udp, 7946}: swarm, {udp, 4789}: swarm,
		{udp, settings.GetMeshPort()}: "Waypoint",
	}
	for _, node := range tx.Nodes() {
		for _, addr := range []string{node.GetAddr(), node.GetLockAddr(), node.GetUrlAddr(), node.GetUrlHttpAddr()} {
			reserved[portKey{tcp, portOf(addr)}] = "Waypoint"
		}
		for _, addr := range []string{node.GetGossipAddr(), node.GetDnsAddr()} {
			reserved[portKey{tcp, portOf(addr)}] = "Waypoint"
			reserved[portKey{udp, portOf(addr)}] = "Waypoint"
		}
	}
	for _, number := range tx.sshPorts() {
		reserved[portKey{tcp, number}] = "sshd"
	}
	return PortRules{Open: settings.GetPortRanges(), reserved: reserved}
}

// sshPorts returns the ports of sshd on the servers' machines. A server that took one of them during a boot, before
// sshd does, would lock the admins out. So port 22 counts unless the machine has reported other ports.
func (tx *Tx) sshPorts() (ports []uint32) {
	machines := tx.Machines()
	for _, node := range tx.Nodes() {
		own := []uint32{22}
		for _, machine := range machines {
			if machine.GetServer() == node.GetName() && len(machine.GetFacts().GetSshPorts()) > 0 {
				own = machine.GetFacts().GetSshPorts()
			}
		}
		ports = append(ports, own...)
	}
	return ports
}

// portOf returns the port of HOST:PORT, or 0.
func portOf(addr string) uint32 {
	number, err := strconv.ParseUint(addr[strings.LastIndex(addr, ":")+1:], 10, 16)
	if err != nil {
		return 0
	}
	return uint32(number)
}

// ListenedPorts returns the claims of the TCP ports on which the servers are to listen. It leaves out a port that has
// become reserved since its app got it.
func (tx *Tx) ListenedPorts() []*portpb.Claim {
	claims := tx.PortClaims(deploymentpb.TCP)
	if len(claims) == 0 {
		return nil // Without the rules, a watch is not woken by each report of a machine.
	}
	rules := tx.PortRules()
	return slices.DeleteFunc(claims, func(c *portpb.Claim) bool { return !rules.Allow(c.GetProtocol(), c.GetNumber()) })
}
