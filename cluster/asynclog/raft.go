package asynclog

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// Transport has the methods of a network transport that the library uses.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// Config has the parameters of raft.NewRaft, and two callbacks.
type Config struct {
	Raft      *raft.Config
	FSM       raft.FSM
	Log       raft.LogStore // must end the process when a write fails
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Transport Transport
	// OnAppend is called before entries are stored, with the index of the last. It must
	// not block.
	OnAppend func(lastIndex uint64)
	// Fatal is called with an error after which this process must end.
	Fatal func(error)
}

// Raft is a running raft.Raft. It must be closed.
type Raft struct {
	*raft.Raft
	log *asyncLog
}

// Start starts Raft.
func Start(cfg Config) (*Raft, error) {
	log := newAsyncLog(cfg.Log, cfg.OnAppend)
	library, err := raft.NewRaft(
		cfg.Raft,
		waitingFSM{cfg.FSM, log},
		log,
		termStore{cfg.Stable, cfg.Fatal},
		cfg.Snapshots,
		transport{cfg.Transport, log},
	)
	if err != nil {
		log.close()
		return nil, err
	}
	log.leadBy(func() bool { return library.State() == raft.Leader })
	return &Raft{Raft: library, log: log}, nil
}

// CommitIndex returns the index up to which a majority has the log on disk, as
// far as this node knows. It replaces the library's method, which is too high on a
// leader whose disk is behind.
func (r *Raft) CommitIndex() uint64 { return r.log.committed(r.Raft.CommitIndex()) }

// Close stops Raft, writes the queued entries, and closes the transport.
func (r *Raft) Close() error {
	err := r.Shutdown().Error()
	r.log.close()
	return err
}

// waitingFSM applies an entry when it is on this node's disk.
type waitingFSM struct {
	raft.FSM
	log *asyncLog
}

// Apply implements raft.FSM. If the disk has failed it returns that error and
// leaves the state as it is.
func (f waitingFSM) Apply(entry *raft.Log) any {
	if err := f.log.waitWritten(entry.Index); err != nil {
		return err
	}
	return f.FSM.Apply(entry)
}

// Snapshot implements raft.FSM. After a failure the library counts entries as
// applied that were not, so there must be no snapshot any more.
func (f waitingFSM) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.log.waitWritten(0); err != nil {
		return nil, err
	}
	return f.FSM.Snapshot()
}

// termStore reports a term that cannot be stored, where the library would panic.
type termStore struct {
	raft.StableStore
	fatal func(error)
}

// SetUint64 implements raft.StableStore. The library stores only terms with it.
func (s termStore) SetUint64(key []byte, n uint64) error {
	if err := s.StableStore.SetUint64(key, n); err != nil {
		s.fatal(err)
		runtime.Goexit()
	}
	return nil
}

// transport keeps followers from learning of a commit before a majority has the entry on disk.
type transport struct {
	Transport
	log *asyncLog
}

// AppendEntries implements raft.Transport.
func (t transport) AppendEntries(
	id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	req.LeaderCommitIndex = t.log.committed(req.LeaderCommitIndex)
	return t.Transport.AppendEntries(id, addr, req, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.Transport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	return pipeline{p, t.log}, nil
}

type pipeline struct {
	raft.AppendPipeline
	log *asyncLog
}

// AppendEntries implements raft.AppendPipeline.
func (p pipeline) AppendEntries(
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	req.LeaderCommitIndex = p.log.committed(req.LeaderCommitIndex)
	return p.AppendPipeline.AppendEntries(req, resp)
}
