package raftstore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// recoverLog reads the whole log, so that a gap or a damaged entry is found before
// this node takes part in the cluster, and not later.
//
// After the snapshot that Raft will start from, the log must have no gap. Entries
// before it are not needed.
//
// A node that was killed right after it took the leader's snapshot still has its old
// log. If that log ends before the snapshot, recoverLog empties it, as Raft would have done,
// because the next entry would not follow the log's last entry.
func recoverLog(log *Log, snapshots raft.SnapshotStore) error {
	first, last, err := ends(log)
	if err != nil {
		return err
	}
	base, newest, err := snapshotIndexes(snapshots)
	switch {
	case err != nil:
		return err
	case base < newest && last < newest:
		return fmt.Errorf("the snapshot of entry %d is damaged, and the log ends at %d", newest, last)
	case last > base && first > base+1:
		return fmt.Errorf(
			"a file is damaged or a snapshot is missing: the log begins at %d, the newest usable snapshot is of %d",
			first, base)
	}
	if first > 0 && last < base {
		return log.disk.DeleteRange(first, last)
	}
	for i := first; i <= last && i > 0; i++ {
		var entry raft.Log
		err := log.read(i, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound) && i <= base:
			i = base // No entry up to the snapshot is needed.
		case errors.Is(err, raft.ErrLogNotFound):
			return fmt.Errorf("entry %d of %d to %d is missing", i, first, last)
		case err != nil:
			return err
		}
	}
	return nil
}

// snapshotIndexes returns the indexes of two snapshots. Raft will start from base, the newest snapshot that is not
// damaged. The snapshot newest may be damaged. An index is 0 if there is no such snapshot.
func snapshotIndexes(snapshots raft.SnapshotStore) (base, newest uint64, err error) {
	list, err := snapshots.List()
	if err != nil {
		return 0, 0, fmt.Errorf("list snapshots: %w", err)
	}
	var damaged []error
	for _, meta := range list {
		newest = max(newest, meta.Index)
		_, data, err := snapshots.Open(meta.ID) // Open verifies the snapshot's checksum.
		if err != nil {
			damaged = append(damaged, fmt.Errorf("open snapshot %s: %w", meta.ID, err))
			continue
		}
		if err := data.Close(); err != nil {
			return 0, 0, fmt.Errorf("close snapshot %s: %w", meta.ID, err)
		}
		return meta.Index, newest, nil
	}
	return 0, newest, errors.Join(damaged...)
}
