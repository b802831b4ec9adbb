package machine

import (
	"slices"

	"waypoint/api/machinepb"
	"waypoint/fsm/state"
)

// openTCPPorts returns the ports of apps on which the server of a machine listens. A port on which it cannot listen
// stays closed in the firewall, because another program may have that port.
func openTCPPorts(tx *state.Tx, machine *machinepb.Machine) (ports []uint32) {
	for _, claim := range tx.ListenedPorts() {
		for _, listener := range claim.GetListeners() {
			node := tx.Node(listener.GetNodeId())
			if node != nil && node.GetName() == machine.GetServer() && listener.GetError() == "" {
				ports = append(ports, claim.GetNumber())
			}
		}
	}
	return ports
}

// closedUDPPorts returns the ports that containers publish although an admin has closed them since.
func closedUDPPorts(tx *state.Tx) (ports []uint32) {
	for _, app := range tx.AppsWithPorts(nil) {
		for _, wanted := range tx.WantedPorts(app) {
			if wanted.GetOnMachines() && tx.PortClaim(wanted.GetProtocol(), wanted.GetPublished()) == nil {
				ports = append(ports, wanted.GetPublished())
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
