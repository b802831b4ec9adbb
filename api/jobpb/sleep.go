package jobpb

// NeedsAppsAwake reports whether the apps of the job's workspace must not sleep while the job runs.
func (x *Spec) NeedsAppsAwake() bool {
	switch x.GetOperation() {
	case Operation_OPERATION_DESTROY, Operation_OPERATION_WORKSPACE_DESTROY, Operation_OPERATION_DATABASE_REPAIR:
		return false
	}
	return x.ChangesInstances()
}
