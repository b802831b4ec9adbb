package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// machineHealth records the conditions of all machines, and lets the volumes of the lost ones fail over.
func machineHealth(o *op, c *commandpb.MachineHealth) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}

	differs := markMachines(o, c)
	advanceWorkspaces(o, o.AllCopies())
	if !differs {
		return unchanged(), nil
	}
	return done(), nil
}

// healthIn reads the command with which leaders record health before node version 10.
func healthIn(o *op, c *commandpb.CopiesAdvance) *commandpb.MachineHealth {
	health := &commandpb.MachineHealth{Conditions: map[string]*commandpb.MachineHealth_Condition{}}
	for _, m := range o.Machines() {
		health.Conditions[m.GetName()] = &commandpb.MachineHealth_Condition{
			Silent:     slices.Contains(c.GetDown(), m.GetName()),
			Lost:       slices.Contains(c.GetLost(), m.GetName()),
			Impairment: c.GetImpaired()[m.GetName()],
		}
	}
	return health
}

// markMachines puts conditions into the rows of the machines. It reports whether they are news.
func markMachines(o *op, c *commandpb.MachineHealth) (differs bool) {
	for _, old := range o.Machines() {
		row, condition := proto.CloneOf(old), c.GetConditions()[old.GetName()]
		isDown := condition.IsDown()
		row.Lost = condition.MustFailOver()
		row.LeadsSwarm, row.Spare = row.GetName() == c.GetSwarmLeader(), row.GetName() == c.GetSpare()
		switch {
		case !isDown:
			row.DownSince = nil
		case row.GetDownSince() == nil:
			row.DownSince = o.now
		}

		if o.active(nodeVersion9) {
			markImpairment(o, row, condition.GetImpairment())
			if !state.StatusOf(old).IsHealthy() && state.StatusOf(row).IsHealthy() {
				row.RecoveredAt = o.now
			}
		}

		if !proto.Equal(row, old) {
			state.Put(o.WriteTx, row)
			differs = true
		}
	}
	return differs
}

// markImpairment puts an impairment, which may be nil, into a machine's new row. A change of the cause continues the
// impairment that the machine has.
func markImpairment(o *op, row *machinepb.Machine, found *machinepb.Impairment) {
	old := row.GetImpairment()
	row.Impairment = proto.CloneOf(found)
	if found == nil {
		return
	}

	row.Impairment.Overruled = old.GetOverruled()
	row.Impairment.Since = o.now
	if old != nil {
		row.Impairment.Since = old.GetSince()
	}
}

// checkAutomaticDrain refuses a drain for an impairment if the machine, or the cluster, has changed since the leader's
// decision. Unlike an admin's force, it must never end a drain that somebody has asked for.
func checkAutomaticDrain(o *op, name string) error {
	if err := o.leaderOnly(); err != nil {
		return err
	}
	if !o.MayDrainAutomatically(o.Machine(name)) {
		return errs.New(errs.StaleAttempt, "machine %s may not be drained automatically now", name)
	}
	return nil
}

// noteAutomaticDrain counts a relapse in the new row of a machine.
func noteAutomaticDrain(o *op, row *machinepb.Machine) {
	last := row.GetAutoDrainedAt()
	row.Relapses++
	if last == nil || o.position.time.Sub(last.AsTime()) > state.RelapseWindow {
		row.Relapses = 0
	}
	row.AutoDrainedAt = o.now
}
