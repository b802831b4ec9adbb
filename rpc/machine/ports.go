package machine

import (
	"slices"

	"waypoint/api/apppb"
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

// closedUDPPorts returns the ports that containers publish although an admin has closed them since, or an update
// holds their workspace.
func closedUDPPorts(tx *state.Tx) (ports []uint32) {
	for _, app := range tx.AppsWithPorts(nil) {
		if tx.UpdateHolding(app) != nil {
			ports = append(ports, heldUDPPorts(tx, app)...)
		}
		for _, wanted := range tx.WantedPorts(app) {
			if wanted.GetOnMachines() && tx.PortClaim(wanted.GetProtocol(), wanted.GetPublished()) == nil {
				ports = append(ports, wanted.GetPublished())
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// heldUDPPorts returns the ports of all deployments of an app, since a failed one runs until its update is reverted.
// It leaves out the ports that other apps have got meanwhile.
func heldUDPPorts(tx *state.Tx, app *apppb.Ref) (ports []uint32) {
	for _, d := range tx.Deployments(app, false, 0) {
		for _, spec := range d.GetPorts() {
			claim := tx.PortClaim(spec.GetProtocol(), spec.GetPublished())
			isOwn := claim == nil || tx.UpdateHolding(claim.GetApp()) != nil
			if spec.GetOnMachines() && isOwn {
				ports = append(ports, spec.GetPublished())
			}
		}
	}
	return ports
}
