package check

import (
	"slices"

	"waypoint/api/machinepb"
)

const moreMachines = "A second machine would keep copies of volumes, and with a third, any one could fail safely."

// checkOnlyMachine checks what a cluster of one machine needs to come back on another one.
func (k *checker) checkOnlyMachine() {
	k.result.OnlyMachine = k.OneMachine
	if k.OneMachine {
		k.checkBackup("the cluster's state", nil, k.State)
	}
}

// concludeOnlyMachine judges a single machine by its backups, because everybody knows that all stops with it.
func concludeOnlyMachine(result *machinepb.CheckResponse) {
	found := func(kind string) bool {
		return slices.ContainsFunc(result.GetFindings(), func(f *machinepb.Finding) bool { return f.GetKind() == kind })
	}
	result.BackedUp = false
	switch {
	case found(NoOutsideBackup):
		result.Summary = "The cluster is one machine, and what is in no bucket would be lost with it."
	case found(BackupProblem):
		result.Summary = "The cluster is one machine, and its backups need attention."
	case found(AlreadyDown):
		result.Summary = "The cluster is one machine, and an app is down."
	default:
		result.BackedUp = true
		result.Summary = "The cluster is one machine, with backups in a bucket."
	}
	result.Summary += " " + moreMachines
}
