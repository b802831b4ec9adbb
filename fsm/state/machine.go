package state

import (
	"slices"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
)

// ShutdownLimit is how long after the start of a drain for REASON_SHUTDOWN the machine must be off. The leader
// resumes a machine whose runner is still attached by then, so that a shutdown that never comes blocks no other drain.
const ShutdownLimit = 5 * time.Minute

func machineTable() *table[*machinepb.Machine] {
	return &table[*machinepb.Machine]{
		name: "machines",
		id:   func(k key, m *machinepb.Machine) key { return k.str(m.GetName()) },
	}
}

func machineSettingsTable() *table[*machinepb.Settings] {
	return &table[*machinepb.Settings]{
		name: "machine_settings",
		id:   func(k key, _ *machinepb.Settings) key { return k.str("settings") },
	}
}

// Machine returns a registered machine.
func (tx *Tx) Machine(name string) *machinepb.Machine {
	return tx.tables.machines.get(tx, key{}.str(name))
}

// Machines lists the registered machines, sorted by name.
func (tx *Tx) Machines() []*machinepb.Machine {
	return slices.Collect(tx.tables.machines.ascend(tx, primary, nil))
}

// MachineOfToken returns the machine whose machine service has the token, whether or not the token is valid.
func (tx *Tx) MachineOfToken(id string) *machinepb.Machine {
	machine := tx.Machine(tx.Token(id).GetSubject())
	if machine.GetTokenId() != id {
		return nil
	}
	return machine
}

// MachinesWithDrains lists the machines that have a drain, in whichever phase. At most one of these drains is not
// automatic.
func (tx *Tx) MachinesWithDrains() []*machinepb.Machine {
	return slices.DeleteFunc(tx.Machines(), func(m *machinepb.Machine) bool { return m.GetDrain() == nil })
}

// MachineWithDrain returns the machine whose drain is not automatic, or else any machine with a drain, or nil.
func (tx *Tx) MachineWithDrain() (found *machinepb.Machine) {
	for machine := range tx.tables.machines.ascend(tx, primary, nil) {
		if machine.GetDrain() != nil && (found == nil || !machine.GetDrain().IsAutomatic()) {
			found = machine
		}
	}
	return found
}

// MachineRunner returns an attached runner of a machine. Runners with a user's token do not count, because they
// choose their host themselves.
func (tx *Tx) MachineRunner(name string) *runnerpb.Runner {
	for runner := range tx.tables.runners.ascend(tx, primary, nil) {
		attached := runner.GetHost() == name && runner.GetState() == runnerpb.State_STATE_ATTACHED
		if attached && tx.Token(runner.GetTokenId()).GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER {
			return runner
		}
	}
	return nil
}

// MachineSettings returns the settings of all machines. They are empty, not nil, if none were ever set.
func (tx *Tx) MachineSettings() *machinepb.Settings {
	row := tx.tables.machineSettings.get(tx, key{}.str("settings"))
	if row == nil {
		return &machinepb.Settings{}
	}
	return row
}

// AvoidsTwoVoters reports whether only one of two servers votes. Clusters that were set up by hand let both vote, and
// so does a leader from before node version 7.
func (tx *Tx) AvoidsTwoVoters() bool {
	const since = 7
	return tx.Meta().NodeVersion >= since && len(tx.Machines()) > 0
}
