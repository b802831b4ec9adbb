package jobpb

// AboutMachine reports whether the job moves the swarm's instances off a machine or onto it.
func (x *Spec) AboutMachine() bool { return x.GetOperation() == Operation_OPERATION_MACHINE }

// ChangesInstances reports whether the job may start or stop instances of its project.
func (x *Spec) ChangesInstances() bool {
	switch x.GetOperation() {
	case Operation_OPERATION_NOOP, Operation_OPERATION_INIT, Operation_OPERATION_BUILD, Operation_OPERATION_VOLUME_PLACE:
		return false
	}
	return x.GetProject() != "" && !x.BesideApps() && !x.IsPart()
}
