package machinepb

// IsOfLink reports whether the fault may as well be that of the peers, or of the network in between.
func (x *Impairment) IsOfLink() bool {
	cause := x.GetCause()
	return cause == Impairment_CAUSE_LINK || cause == Impairment_CAUSE_LARGE_PACKETS || cause == Impairment_CAUSE_MESH
}

// IsOfDisk reports whether a disk of the machine takes no writes.
func (x *Impairment) IsOfDisk() bool {
	return x.GetCause() == Impairment_CAUSE_DISK_STALLS || x.GetCause() == Impairment_CAUSE_DISK_READ_ONLY
}

// Unreached returns the machines to which the rounds of volumes do not get. These do not use the mesh.
func (x *Impairment) Unreached() []string {
	if x.GetCause() == Impairment_CAUSE_MESH {
		return nil
	}
	return x.GetPeers()
}

// IsAutomatic reports whether the leader has drained the machine, and has not begun to resume it.
func (x *Drain) IsAutomatic() bool {
	return x.GetReason() == Drain_REASON_IMPAIRED && x.GetPhase() != Drain_PHASE_RESUMING
}
