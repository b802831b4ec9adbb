package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// markMachines records which machines are down, lost and impaired. It reports whether that is news.
func markMachines(o *op, c *commandpb.CopiesAdvance) (differs bool) {
	for _, old := range o.Machines() {
		row := proto.CloneOf(old)
		isDown := slices.Contains(c.GetDown(), row.GetName())
		row.Lost = isDown && slices.Contains(c.GetLost(), row.GetName())
		switch {
		case !isDown:
			row.DownSince = nil
		case row.GetDownSince() == nil:
			row.DownSince = o.now
		}

		if o.active(nodeVersion9) {
			markImpairment(o, row, c.GetImpaired()[row.GetName()])
			if isUnhealthy(old) && !isUnhealthy(row) {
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

func isUnhealthy(m *machinepb.Machine) bool {
	return m.GetDownSince() != nil || m.GetImpairment() != nil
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
