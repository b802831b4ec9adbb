package machinepb

// Runs reports whether there is a round, and it has not ended.
func (x *PatchRound) Runs() bool { return x != nil && x.GetStage() != PatchRound_STAGE_ENDED }

// Installs reports whether the machine service should install updates now.
func (x *Drain) Installs() bool {
	return x.GetPatch() && x.GetReason() == Drain_REASON_REBOOT && x.GetPhase() == Drain_PHASE_DRAINED
}
