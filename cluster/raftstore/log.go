package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	// cached is the number of entries in the cache, which answers most reads of replication without the disk.
	cached = 1024
	// maxCached is the size in bytes of the largest entry that is cached. Otherwise
	// restoring a large snapshot would fill the memory.
	maxCached = 64 << 10
)

// Log is Raft's log. An entry gets a checksum, is written under the guard, and is cached
// once it is on disk. A read asks the cache, then the disk, and verifies the checksum.
type Log struct {
	disk  raft.LogStore             // bolt or segments; they verify nothing
	file  func(index uint64) string // the file that holds an entry, for errors
	guard *Guard
	cache [cached]atomic.Pointer[raft.Log] // a ring, by index
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It does not change the entries.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if err := l.guard.Do("append to the Raft log", func() error { return l.write(entries) }); err != nil {
		return err
	}
	for _, entry := range entries {
		// Raft deletes entries before it replaces them, so no older entry with this index is cached.
		if len(entry.Data) <= maxCached {
			l.cache[entry.Index%cached].Store(entry)
		}
	}
	return nil
}

// write puts entries on disk, as one batch and with their checksums.
func (l *Log) write(entries []*raft.Log) error {
	copies := make([]raft.Log, len(entries))
	stored := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		copies[i] = *entry
		copies[i].Extensions = withTrailer(entry, uint32(i))
		stored[i] = &copies[i]
	}
	return l.disk.StoreLogs(stored)
}

// GetLog implements raft.LogStore. A damaged entry ends the process: if it were
// applied, this node's state would diverge from the others'.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	if hit := l.cache[index%cached].Load(); hit != nil && hit.Index == index {
		*entry = *hit
		return nil
	}
	err := l.read(index, entry)
	if errors.Is(err, errDamaged) {
		l.guard.fail(err)
	}
	return err
}

// read gets an entry from disk. An error about damage names the file.
func (l *Log) read(index uint64, entry *raft.Log) error {
	err := l.readVerified(index, entry)
	closed := errors.Is(err, wal.ErrClosed) || errors.Is(err, bolterrors.ErrDatabaseNotOpen)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || closed {
		return err
	}
	return fmt.Errorf("the file %s is %w: entry %d: %w", l.file(index), errDamaged, index, err)
}

func (l *Log) readVerified(index uint64, entry *raft.Log) (err error) {
	defer recoverDecoder(&err)
	if err := l.disk.GetLog(index, entry); err != nil {
		return err
	}
	if _, err := removeTrailer(entry); err != nil {
		return err
	}
	if entry.Index != index {
		return fmt.Errorf("it has the index of entry %d", entry.Index)
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(from, to uint64) error {
	for i := range l.cache {
		l.cache[i].Store(nil)
	}
	return l.guard.Do("truncate the Raft log", func() error { return l.disk.DeleteRange(from, to) })
}

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) { return l.disk.FirstIndex() }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) { return l.disk.LastIndex() }

// IsMonotonic implements raft.MonotonicLogStore: Raft then empties the log when it
// installs a snapshot of later entries. Bolt could keep the old entries, but there
// would be a gap, and some of them may never have been committed.
func (l *Log) IsMonotonic() bool { return true }

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)
