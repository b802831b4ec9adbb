package machinepb

// IsOfLink reports whether the fault may as well be that of the peers, or of the network in between.
func (x *Impairment) IsOfLink() bool {
	switch x.GetCause() {
	case Impairment_CAUSE_LINK, Impairment_CAUSE_LARGE_PACKETS, Impairment_CAUSE_MESH, Impairment_CAUSE_CONNECTIONS:
		return true
	}
	return false
}

// IsOfDisk reports whether a disk of the machine takes no writes.
func (x *Impairment) IsOfDisk() bool {
	return x.GetCause() == Impairment_CAUSE_DISK_STALLS || x.GetCause() == Impairment_CAUSE_DISK_READ_ONLY
}

// StopsPrograms reports whether the programs on the machine lack what they need to save anything, or to hand it over: a
// disk that takes writes, processes, or memory.
func (x *Impairment) StopsPrograms() bool {
	return x.IsOfDisk() || x.GetCause() == Impairment_CAUSE_PROCESSES || x.GetCause() == Impairment_CAUSE_MEMORY
}

// Unreached returns the machines to which the rounds of volumes do not get. These do not use the mesh.
func (x *Impairment) Unreached() []string {
	if x.GetCause() == Impairment_CAUSE_MESH {
		return nil
	}
	return x.GetPeers()
}

// LacksMemory reports whether less than a tenth of the machine's memory is available. That includes the cached files
// which its programs run from, so a machine stalls well before all is taken.
func (x *Facts) LacksMemory() bool {
	return x.GetMemoryAvailableBytes() > 0 && x.GetMemoryAvailableBytes() < x.GetMemoryBytes()/10
}

// IsAutomatic reports whether the leader has drained the machine, and has not begun to resume it.
func (x *Drain) IsAutomatic() bool {
	return x.GetReason() == Drain_REASON_IMPAIRED && x.GetPhase() != Drain_PHASE_RESUMING
}
