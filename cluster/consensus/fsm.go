package consensus

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// replicaFSM is the state machine of a running node. It measures how long entries take,
// and paces snapshots. When the node stops, it abandons a snapshot that it is writing or
// restoring, because the next start does not need that snapshot.
type replicaFSM struct {
	raft.FSM
	stats    *Stats
	stopping <-chan struct{}
}

// Apply implements raft.FSM.
func (f replicaFSM) Apply(entry *raft.Log) any {
	begun := time.Now()
	defer func() { f.stats.Apply.Observe(time.Since(begun).Seconds()) }()
	return f.FSM.Apply(entry)
}

// Snapshot implements raft.FSM.
func (f replicaFSM) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.FSM.Snapshot()
	if err != nil {
		return nil, err
	}
	return pacedSnapshot{s, f.stopping}, nil
}

// Restore implements raft.FSM.
func (f replicaFSM) Restore(r io.ReadCloser) error {
	// A restore does not pause. The pacer only ends it when the node stops.
	interruptible := &pacedReader{r, &pacer{pause: func(time.Duration) {}, stopping: f.stopping}}
	return f.FSM.Restore(struct {
		io.Reader
		io.Closer
	}{interruptible, r})
}
