package state

import (
	"slices"

	"waypoint/api/machinepb"
	"waypoint/api/notifypb"
	"waypoint/internal/access"
)

// This file says whether a cluster is ready to be left alone.

// NotifiesAnybody reports whether some target is for the whole cluster.
func (tx *Tx) NotifiesAnybody() bool {
	return slices.ContainsFunc(tx.For(access.Everything()).NotifyTargets(), (*notifypb.Target).IsForCluster)
}

// LacksPatchWindow reports whether the cluster could patch its machines, and no admin has decided whether it should.
func (tx *Tx) LacksPatchWindow() bool {
	canBePatched := func(m *machinepb.Machine) bool { return m.GetFacts().GetPackages() != nil }
	return tx.MachineSettings().IsPatchingUndecided() && slices.ContainsFunc(tx.Machines(), canBePatched)
}
