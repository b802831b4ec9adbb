package state

import (
	"slices"

	"waypoint/api/lockpb"
)

// lockTables are those of the lock of databases. A namespace is the ID of a database.
type lockTables struct {
	lockKeys    *table[*lockpb.Key]
	lockLeases  *table[*lockpb.Lease]
	lockChanges *table[*lockpb.Change]
}

func newLockTables() lockTables {
	return lockTables{
		lockKeys: &table[*lockpb.Key]{
			name: "lock_keys",
			id:   func(k key, row *lockpb.Key) key { return k.str(row.GetNamespace()).str(string(row.GetKey())) },
		},
		lockLeases: &table[*lockpb.Lease]{
			name: "lock_leases",
			id:   func(k key, row *lockpb.Lease) key { return k.str(row.GetNamespace()).num(uint64(row.GetId())) },
		},
		lockChanges: &table[*lockpb.Change]{
			name: "lock_changes",
			id:   func(k key, row *lockpb.Change) key { return k.str(row.GetNamespace()).num(uint64(row.GetRevision())) },
		},
	}
}

type lockQueries struct{ *reader }

// LockKey returns a key of a namespace.
func (q lockQueries) LockKey(namespace, name string) *lockpb.Key {
	return q.tables.lockKeys.get(q.reader, key{}.str(namespace).str(name))
}

// LockKeys lists the keys of a namespace that begin with the prefix, sorted.
func (q lockQueries) LockKeys(namespace, prefix string) []*lockpb.Key {
	return slices.Collect(q.tables.lockKeys.ascend(q.reader, primary, key{}.str(namespace).strPrefix(prefix)))
}

// LockRange lists the keys of a namespace that a request is about, sorted.
func (q lockQueries) LockRange(namespace string, r lockpb.Range) []*lockpb.Key {
	return slices.DeleteFunc(q.LockKeys(namespace, ""), func(k *lockpb.Key) bool { return !lockpb.InRange(r, k.GetKey()) })
}

// LockLease returns a lease of a namespace.
func (q lockQueries) LockLease(namespace string, id int64) *lockpb.Lease {
	return q.tables.lockLeases.get(q.reader, key{}.str(namespace).num(uint64(id)))
}

// LockLeases lists the leases of a namespace.
func (q lockQueries) LockLeases(namespace string) []*lockpb.Lease {
	return slices.Collect(q.tables.lockLeases.ascend(q.reader, primary, key{}.str(namespace)))
}

// AllLockLeases lists the leases of all namespaces.
func (q lockQueries) AllLockLeases() []*lockpb.Lease {
	return slices.Collect(q.tables.lockLeases.ascend(q.reader, primary, nil))
}

// LockChanges lists the changes of a namespace that are kept, oldest first. They have no gaps, and the
// last one is that of the current revision.
func (q lockQueries) LockChanges(namespace string) []*lockpb.Change {
	return slices.Collect(q.tables.lockChanges.ascend(q.reader, primary, key{}.str(namespace)))
}

// LockRevision returns the revision of a namespace: 1 at first, and one more with each change.
func (q lockQueries) LockRevision(namespace string) int64 {
	for newest := range q.tables.lockChanges.descend(q.reader, primary, key{}.str(namespace)) {
		return newest.GetRevision()
	}
	return 1
}

// LockInUse reports whether there is a database token that has not been revoked.
func (q lockQueries) LockInUse() bool {
	for range q.tables.tokens.ascend(q.reader, "database", nil) {
		return true
	}
	return false
}
