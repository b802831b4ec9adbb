package jobpb

// IsPart reports whether the job does, on one machine, a part of a job that forks or destroys a workspace.
func (x *Spec) IsPart() bool { return x.GetOperation() == Operation_OPERATION_WORKSPACE_PART }

// HasParts reports whether the job may submit parts.
func (x *Spec) HasParts() bool {
	op := x.GetOperation()
	return op == Operation_OPERATION_WORKSPACE_FORK || op == Operation_OPERATION_WORKSPACE_DESTROY
}

// NeedsSlot reports whether the job waits until a runner has a free slot. Apps are down until their volumes are placed,
// and the job that waits for a part may have the last slot itself.
func (x *Spec) NeedsSlot() bool { return !x.PlacesVolumes() && !x.IsPart() }
