package state

import (
	"slices"

	"waypoint/api/lockpb"
)

// The lock of databases has a namespace for each database, which is named by the database's ID.

func lockKeyTable() *table[*lockpb.Key] {
	return &table[*lockpb.Key]{
		name: "lock_keys",
		id:   func(k key, row *lockpb.Key) key { return k.str(row.GetNamespace()).str(string(row.GetKey())) },
	}
}

func lockLeaseTable() *table[*lockpb.Lease] {
	return &table[*lockpb.Lease]{
		name: "lock_leases",
		id:   func(k key, row *lockpb.Lease) key { return k.str(row.GetNamespace()).num(uint64(row.GetId())) },
	}
}

func lockChangeTable() *table[*lockpb.Change] {
	return &table[*lockpb.Change]{
		name: "lock_changes",
		id:   func(k key, row *lockpb.Change) key { return k.str(row.GetNamespace()).num(uint64(row.GetRevision())) },
	}
}

// LockKey returns a key of a namespace.
func (tx *Tx) LockKey(namespace, name string) *lockpb.Key {
	return tx.tables.lockKeys.get(tx, key{}.str(namespace).str(name))
}

// LockKeys lists the keys of a namespace that begin with the prefix, sorted.
func (tx *Tx) LockKeys(namespace, prefix string) []*lockpb.Key {
	return slices.Collect(tx.tables.lockKeys.ascend(tx, primary, key{}.str(namespace).strPrefix(prefix)))
}

// LockRange lists the keys of a namespace that a request is about, sorted.
func (tx *Tx) LockRange(namespace string, r lockpb.Range) []*lockpb.Key {
	outside := func(k *lockpb.Key) bool { return !lockpb.InRange(r, k.GetKey()) }
	return slices.DeleteFunc(tx.LockKeys(namespace, ""), outside)
}

// LockLease returns a lease of a namespace.
func (tx *Tx) LockLease(namespace string, id int64) *lockpb.Lease {
	return tx.tables.lockLeases.get(tx, key{}.str(namespace).num(uint64(id)))
}

// LockLeases lists the leases of a namespace.
func (tx *Tx) LockLeases(namespace string) []*lockpb.Lease {
	return slices.Collect(tx.tables.lockLeases.ascend(tx, primary, key{}.str(namespace)))
}

// AllLockLeases lists the leases of all namespaces.
func (tx *Tx) AllLockLeases() []*lockpb.Lease {
	return slices.Collect(tx.tables.lockLeases.ascend(tx, primary, nil))
}

// LockChanges lists the changes of a namespace that are kept, oldest first. They have no gaps, and the
// last change has the current revision.
func (tx *Tx) LockChanges(namespace string) []*lockpb.Change {
	return slices.Collect(tx.tables.lockChanges.ascend(tx, primary, key{}.str(namespace)))
}

// LockRevision returns the revision of a namespace: 1 at first, and one more with each change.
func (tx *Tx) LockRevision(namespace string) int64 {
	for newest := range tx.tables.lockChanges.descend(tx, primary, key{}.str(namespace)) {
		return newest.GetRevision()
	}
	return 1
}

// LockInUse reports whether there is a database token that has not been revoked.
func (tx *Tx) LockInUse() bool {
	for range tx.tables.tokens.ascend(tx, "database", nil) {
		return true
	}
	return false
}
