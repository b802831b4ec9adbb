package asynclog

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// asyncLog is a log store that queues a leader's commands and writes them in the background. The package comment
// explains why the delayed writes are safe.
type asyncLog struct {
	inner    raft.LogStore
	onAppend func(lastIndex uint64)
	isLeader atomic.Pointer[func() bool]

	mu      sync.Mutex
	changed *sync.Cond  // signals a change of the fields below
	queue   []*raft.Log // not written yet, in order
	failed  error       // error of the write that ended all writing
	closed  bool
	writer  sync.WaitGroup
}

// newAsyncLog wraps inner. The caller must close the result.
func newAsyncLog(inner raft.LogStore, onAppend func(uint64)) *asyncLog {
	l := &asyncLog{inner: inner, onAppend: onAppend}
	l.changed = sync.NewCond(&l.mu)
	l.writer.Go(l.write)
	return l
}

// leadBy sets the function that reports whether this node leads. That function is called on Raft's main thread. Until
// it is set, no entries are queued.
func (l *asyncLog) leadBy(isLeader func() bool) { l.isLeader.Store(&isLeader) }

// write writes the queued entries in batches until the log is closed. Each batch has all entries that are waiting.
func (l *asyncLog) write() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		for len(l.queue) == 0 && !l.closed {
			l.changed.Wait()
		}
		if len(l.queue) == 0 {
			return
		}
		batch := l.queue
		l.mu.Unlock()
		err := l.inner.StoreLogs(batch)
		l.mu.Lock()
		if err != nil {
			l.failed = err
			l.changed.Broadcast()
			return
		}
		l.queue = l.queue[len(batch):]
		if len(l.queue) == 0 {
			l.queue = nil
		}
		l.changed.Broadcast()
	}
}

// waitWritten returns when the log is on disk up to index. If a write has failed, it returns the write's error.
func (l *asyncLog) waitWritten(index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.failed == nil && len(l.queue) > 0 && l.queue[0].Index <= index {
		l.changed.Wait()
	}
	return l.failed
}

// committed returns the commit index to use in place of the library's.
func (l *asyncLog) committed(index uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) > 0 {
		return min(index, l.queue[0].Index-1)
	}
	return index
}

// flush returns when everything that was queued before the call is on disk.
func (l *asyncLog) flush() error {
	var last uint64
	l.mu.Lock()
	if n := len(l.queue); n > 0 {
		last = l.queue[n-1].Index
	}
	l.mu.Unlock()
	return l.waitWritten(last)
}

// StoreLog implements raft.LogStore.
func (l *asyncLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *asyncLog) StoreLogs(entries []*raft.Log) error {
	if n := len(entries); n > 0 {
		l.onAppend(entries[n-1].Index)
	}
	if l.mayQueue(entries) && l.enqueue(entries) {
		return nil
	}
	if err := l.flush(); err != nil {
		return err
	}
	return l.inner.StoreLogs(entries)
}

// mayQueue reports whether this node leads and all entries are commands.
func (l *asyncLog) mayQueue(entries []*raft.Log) bool {
	if isLeader := l.isLeader.Load(); isLeader == nil || !(*isLeader)() {
		return false
	}
	for _, entry := range entries {
		if entry.Type != raft.LogCommand {
			return false
		}
	}
	return true
}

// enqueue queues the entries for writing. It reports false if the log has failed or is closed.
func (l *asyncLog) enqueue(entries []*raft.Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil || l.closed {
		return false
	}
	l.queue = append(l.queue, entries...)
	l.changed.Broadcast()
	return true
}

// GetLog implements raft.LogStore.
func (l *asyncLog) GetLog(index uint64, entry *raft.Log) error {
	l.mu.Lock()
	if len(l.queue) > 0 && index >= l.queue[0].Index {
		defer l.mu.Unlock()
		at := index - l.queue[0].Index
		if at >= uint64(len(l.queue)) {
			return raft.ErrLogNotFound
		}
		*entry = *l.queue[at]
		return nil
	}
	l.mu.Unlock()
	return l.inner.GetLog(index, entry)
}

// DeleteRange implements raft.LogStore.
func (l *asyncLog) DeleteRange(from, to uint64) error {
	if err := l.flush(); err != nil {
		return err
	}
	return l.inner.DeleteRange(from, to)
}

// FirstIndex implements raft.LogStore.
func (l *asyncLog) FirstIndex() (uint64, error) {
	if err := l.flush(); err != nil {
		return 0, err
	}
	return l.inner.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (l *asyncLog) LastIndex() (uint64, error) {
	if err := l.flush(); err != nil {
		return 0, err
	}
	return l.inner.LastIndex()
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *asyncLog) IsMonotonic() bool {
	store, ok := l.inner.(raft.MonotonicLogStore)
	return ok && store.IsMonotonic()
}

// close writes the rest of the queue and stops writing.
func (l *asyncLog) close() {
	l.mu.Lock()
	l.closed = true
	l.changed.Broadcast()
	l.mu.Unlock()
	l.writer.Wait()
}

var (
	_ raft.LogStore          = (*asyncLog)(nil)
	_ raft.MonotonicLogStore = (*asyncLog)(nil)
)
