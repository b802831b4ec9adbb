package members

import (
	"time"

	"waypoint/api/databasepb"
	"waypoint/fsm/state"
)

// reservedPercent is how much of its disk a machine must have left after it has got a member.
const reservedPercent = 15

// Hosts describes the registered machines for the jobs that place members. The view must show all databases.
func Hosts(tx *state.Tx, now time.Time) *databasepb.Hosts {
	counts := map[string]uint32{}
	for _, db := range tx.Databases(nil) {
		for _, member := range db.GetSpec().GetPlacement().GetMembers() {
			counts[member.GetHost()]++
		}
	}

	// A repair gives the member on a failed machine a successor, whose name release 0.7 does not know.
	isFinalized := tx.Meta().NodeVersion >= 10
	hosts := &databasepb.Hosts{ToleratedFailures: uint32(tx.ToleratedFailures())}
	for _, m := range tx.Machines() {
		host := &databasepb.Host{
			Name:    m.GetName(),
			Zone:    tx.ZoneOf(m.GetName()),
			Members: counts[m.GetName()],
			Failed:  isFinalized && state.StatusOf(m).HasFailed(),
			GivenUp: tx.IsGivenUp(m, now),
		}
		if size, free := m.GetFacts().GetDiskBytes(), m.GetFacts().GetDiskFreeBytes(); size > 0 {
			host.RoomBytes = max(1, free-min(free, size/100*reservedPercent)) // With 0, it would count as unknown.
		}
		hosts.Machines = append(hosts.Machines, host)
	}
	return hosts
}
