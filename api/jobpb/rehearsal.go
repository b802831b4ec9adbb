package jobpb

// RehearsalPrefix begins the names of the forks in which updates are rehearsed.
const RehearsalPrefix = "rehearsal-"

// RehearsalNeedsUpgrade is the error text for a rehearsal whose fork the servers have taken for an ordinary one.
const RehearsalNeedsUpgrade = `a rehearsal needs release 0.4 on all servers: see "waypoint operator upgrade check"`

// BeginsRehearsal reports whether the job makes the fork of a rehearsal, and starts the apps of its source there.
func (x *Spec) BeginsRehearsal() bool {
	return x.GetRehearsal() && x.GetOperation() == Operation_OPERATION_WORKSPACE_FORK
}
