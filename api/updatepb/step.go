package updatepb

// NeedsUpgrade is the message for a cluster that is too old for atomic updates.
const NeedsUpgrade = `atomic updates need release 0.4 on all servers: see "waypoint operator upgrade check"`

// Next returns the phase after a step, and whether the step is allowed. PHASE_UNSPECIFIED stands for no update.
//
// STEP_FAIL is always allowed, and never undoes a commit. So whoever does not know how far an update has come takes
// that step, and learns from the resulting phase what is left to do.
func Next(phase Phase, step Step) (next Phase, ok bool) {
	switch {
	case phase == Phase_PHASE_UNSPECIFIED && step == Step_STEP_BEGIN:
		return Phase_PHASE_STOPPING, true
	case phase == Phase_PHASE_STOPPING && step == Step_STEP_CHANGE:
		return Phase_PHASE_CHANGING, true
	case phase == Phase_PHASE_CHANGING && step == Step_STEP_FAIL:
		return Phase_PHASE_REVERTING, true
	case phase == Phase_PHASE_STOPPING && step == Step_STEP_FAIL,
		phase == Phase_PHASE_REVERTING && step == Step_STEP_RESTART:
		return Phase_PHASE_RESTARTING, true
	case phase == Phase_PHASE_CHANGING && step == Step_STEP_COMMIT,
		phase == Phase_PHASE_RESTARTING && step == Step_STEP_END:
		return Phase_PHASE_UNSPECIFIED, true
	case phase == Phase_PHASE_STOPPING && step == Step_STEP_HALT,
		phase == Phase_PHASE_CHANGING && step == Step_STEP_RESUME:
		return phase, true
	}
	return phase, step == Step_STEP_FAIL
}

// HasFailed reports whether the update can only be reverted.
func (x *Update) HasFailed() bool {
	return x.GetPhase() == Phase_PHASE_REVERTING || x.GetPhase() == Phase_PHASE_RESTARTING
}

// KeepsPhase reports whether a step only halts or resumes a deployment.
func (s Step) KeepsPhase() bool { return s == Step_STEP_HALT || s == Step_STEP_RESUME }
