package members

import (
	"slices"

	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/lockpb"
	"waypoint/database/postgres"
	"waypoint/fsm/state"
)

// A primary keeps its lock for as long as it reaches a server. On a machine that cannot replicate, it would then confirm
// no write, and keep the others from taking over. So it is barred from the lock. That loses no write which it has
// confirmed with a synchronous replica, because only such a replica is promoted.

// IsBarred reports whether a key would give the lock of a database to a member that may not have it.
func IsBarred(tx *state.Tx, databaseID string, key, value []byte) bool {
	if !postgres.IsLeaderKey(string(key)) {
		return false
	}

	all := tx.Database(databaseID).GetSpec().GetPlacement().GetMembers()
	return len(all) > 1 && slices.ContainsFunc(all, func(m *databasepb.Member) bool {
		return m.GetName() == string(value) && cannotReplicate(tx, m.GetHost())
	})
}

// BarredLeases returns the leases with which members on a machine hold locks that they may not have.
func BarredLeases(tx *state.Tx, host string) (leases []*lockpb.Lease) {
	if !cannotReplicate(tx, host) {
		return nil
	}

	for _, db := range tx.Databases(nil) {
		for _, key := range tx.LockKeys(db.GetId(), "") {
			lease := tx.LockLease(db.GetId(), key.GetLease())
			if lease != nil && IsBarred(tx, db.GetId(), key.GetKey(), key.GetValue()) {
				leases = append(leases, lease)
			}
		}
	}
	return leases
}

// cannotReplicate reports whether the members on a machine that is drained for a fault can pass nothing on to the
// others. So they cannot hand over either.
func cannotReplicate(tx *state.Tx, host string) bool {
	status := tx.MachineStatus(host)
	if !status.DrainedForFault {
		return false
	}

	isDeposed := func(v *copiespb.Volume) bool { return slices.Contains(v.GetDeposed(), host) }
	return status.Fenced || tx.Machine(host).GetImpairment().StopsPrograms() || slices.ContainsFunc(tx.CopiesHeldBy(host), isDeposed)
}
