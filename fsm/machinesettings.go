package fsm

import (
	"cmp"
	"net/netip"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// The settings of a mesh for which none are given. They must never change, because all nodes must fill in the same.
const (
	defaultMeshPrefix = "10.197.0.0/24"
	defaultMeshPort   = 9706
)

// machineSettingsSet changes the settings that the command has. Machines that have no mesh can get one later, but
// a mesh stays as it is while machines are in it, because their swarm is bound to its addresses.
func machineSettingsSet(o *op, c *commandpb.MachineSettingsSet) (*commandpb.Result, error) {
	change := c.GetChange()
	old := o.MachineSettings()
	row := proto.CloneOf(old)
	if change != nil && change.Remote != nil {
		row.Remote = change.GetRemote()
	}
	if change != nil && change.PatchWindow != nil && o.active(nodeVersion6) {
		row.PatchWindow = change.GetPatchWindow()
		row.PatchingDeclined = change.GetPatchWindow() == "" && o.active(nodeVersion8)
	}
	if change != nil && change.AutomaticDrains != nil && o.active(nodeVersion9) {
		row.AutomaticDrainsOff = !change.GetAutomaticDrains()
	}
	if err := applyReleaseCheck(o, row, c); err != nil {
		return nil, err
	}
	row.Servers = cmp.Or(change.GetServers(), old.GetServers())
	row.VolumeCopies = cmp.Or(change.GetVolumeCopies(), old.GetVolumeCopies())
	row.Network = cmp.Or(change.GetNetwork(), old.GetNetwork())
	row.MeshPrefix = cmp.Or(change.GetMeshPrefix(), old.GetMeshPrefix())
	row.MeshPort = cmp.Or(change.GetMeshPort(), old.GetMeshPort())
	if row.GetNetwork() == machinepb.Network_NETWORK_MESH {
		row.MeshPrefix = cmp.Or(row.GetMeshPrefix(), defaultMeshPrefix)
		row.MeshPort = cmp.Or(row.GetMeshPort(), defaultMeshPort)
	}
	if proto.Equal(row, old) {
		return unchanged(), nil
	}
	meshInUse := old.GetNetwork() == machinepb.Network_NETWORK_MESH && len(o.Machines()) > 0
	if meshInUse && !sameNetwork(row, old) {
		return nil, errs.New(errs.Conflict, "the cluster's machines use the mesh %s on port %d, which cannot change "+
			"under them: leave the settings of the network out", old.GetMeshPrefix(), old.GetMeshPort())
	}
	state.Put(o.WriteTx, row)
	if err := assignMeshAddrs(o); err != nil {
		return nil, err
	}
	return done(), nil
}

// applyReleaseCheck switches the check for new releases, or records its result.
func applyReleaseCheck(o *op, row *machinepb.Settings, c *commandpb.MachineSettingsSet) error {
	change := c.GetChange()
	switch {
	case !o.active(nodeVersion9):
	case c.GetReleaseCheck() != nil:
		if err := o.leaderOnly(); err != nil {
			return err
		}
		if !row.GetReleaseCheckOff() { // An admin may have turned it off during the request.
			row.ReleaseCheck = c.GetReleaseCheck()
		}
	case change.GetReleaseCheck():
		row.ReleaseCheckOff = false
		row.ReleaseCheck = cmp.Or(row.GetReleaseCheck(), &machinepb.ReleaseCheck{})
		row.ReleaseCheck.DueAt = o.now
	case change != nil && change.ReleaseCheck != nil:
		row.ReleaseCheckOff = true
		row.ReleaseCheck = nil
	}
	return nil
}

func sameNetwork(a, b *machinepb.Settings) bool {
	return a.GetNetwork() == b.GetNetwork() && a.GetMeshPrefix() == b.GetMeshPrefix() &&
		a.GetMeshPort() == b.GetMeshPort()
}

// assignMeshAddrs gives an address in the mesh to each machine that lacks one, if the cluster has a mesh.
func assignMeshAddrs(o *op) error {
	settings := o.MachineSettings()
	if settings.GetNetwork() != machinepb.Network_NETWORK_MESH {
		return nil
	}
	prefix, err := netip.ParsePrefix(settings.GetMeshPrefix())
	if err != nil {
		return errs.New(errs.Invalid, "%q is not a network such as %s", settings.GetMeshPrefix(), defaultMeshPrefix)
	}
	for _, machine := range o.Machines() {
		own, err := netip.ParseAddr(machine.GetAddr())
		if err == nil && prefix.Contains(own) {
			return errs.New(errs.Conflict, "the address %s of machine %s is inside the mesh's network %s: "+
				"use another address for the machine, or another network for the mesh", own, machine.GetName(), prefix)
		}
		if machine.GetMeshAddr() != "" {
			continue
		}
		addr, found := freeMeshAddr(prefix, o.Machines())
		if !found {
			return errs.New(errs.Exhausted, "the mesh's network %s has no address left: remove a machine", prefix)
		}
		row := proto.CloneOf(machine)
		row.MeshAddr = addr.String()
		state.Put(o.WriteTx, row)
	}
	return nil
}

// freeMeshAddr returns an address of the network that no machine has. It prefers the one after the highest in use,
// because the swarm may still connect the address of a removed machine with that machine.
func freeMeshAddr(prefix netip.Prefix, machines []*machinepb.Machine) (netip.Addr, bool) {
	network := prefix.Masked().Addr()
	highest := network
	used := map[netip.Addr]bool{}
	for _, machine := range machines {
		addr, err := netip.ParseAddr(machine.GetMeshAddr())
		if err != nil {
			continue // The machine has no address yet.
		}
		used[addr] = true
		if highest.Less(addr) {
			highest = addr
		}
	}
	for _, after := range []netip.Addr{highest, network} {
		// The loop ends before the network's last address, which is for broadcasts.
		for addr := after.Next(); prefix.Contains(addr.Next()); addr = addr.Next() {
			if !used[addr] {
				return addr, true
			}
		}
	}
	return netip.Addr{}, false
}
