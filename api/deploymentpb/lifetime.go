package deploymentpb

// MayEnd reports whether an instance of the deployment has done its work if its command exits with code 0.
func (x *Deployment) MayEnd() bool { return x.GetLifetime() != Lifetime_LIFETIME_UNSPECIFIED }

// IsTask reports whether the deployment is one run of a task.
func (x *Deployment) IsTask() bool { return x.GetLifetime() == Lifetime_LIFETIME_TASK }

// IsOver reports whether the deployment's command must never be started again: all its instances have completed, it is
// given up, or it is a task whose run has ended in any way.
func (x *Deployment) IsOver() bool {
	if x.IsTask() && x.GetStatus() != Status_STATUS_RUNNING {
		return true
	}
	return x.IsGivenUp() || (x.GetCompleted() > 0 && x.GetInstances() == 0)
}

// IsGivenUp reports whether the deployment has reached its limit of early failures.
func (x *Deployment) IsGivenUp() bool {
	return x.GetEarlyFailures() > 0 && x.GetEarlyFailures() >= x.GetService().GetMaxEarlyFailures()
}

// HasSucceeded reports whether the instance's command has exited with code 0 although nobody asked it to end.
func (x *Instance) HasSucceeded() bool {
	return x.GetState() == InstanceState_INSTANCE_STATE_EXITED && x.GetExitCode() == 0 && !x.GetAskedToEnd()
}
