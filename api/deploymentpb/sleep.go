package deploymentpb

// IsAwake reports whether the deployment can be used without waking it first.
func (x *Deployment) IsAwake() bool { return x.GetSleep().GetState() == SleepState_SLEEP_STATE_AWAKE }

// IsAsleep reports whether the deployment's entrypoints are to keep their command stopped.
func (x *Deployment) IsAsleep() bool { return x.GetSleep().GetState() == SleepState_SLEEP_STATE_ASLEEP }

// HasWoken reports whether the instance knows that the newest sleep of its deployment is over. Until then it may stop
// its command at any moment, whatever its phase says.
func (x *Instance) HasWoken(d *Deployment) bool {
	return !x.GetCanSleep() || x.GetEndedNap() >= d.GetSleep().GetNap()
}

// Available reports whether an instance in this phase answers requests, at once or after it has been woken.
func (p Phase) Available() bool { return p == Phase_PHASE_READY || p == Phase_PHASE_ASLEEP }
