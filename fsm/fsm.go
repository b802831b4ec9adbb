// Package fsm is the state machine that Raft feeds: it decodes entries, hands
// each command to the function for its kind, and writes and reads snapshots.
// There is one file of commands for each kind of object.
//
// What a command does is a function of the state, the command and the entry's
// time, index and term, and of nothing else: no clock, no randomness, no
// input or output, no map order. Refusals are results like any other. Sealed
// values pass through unopened.
//
// The package must not know Raft's callers, the network or the services.
package fsm

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/fsm/state"
)

// FSM applies Raft's log to a store. Raft calls it from one goroutine.
type FSM struct {
	store  *state.Store
	logger hclog.Logger
	kinds  kinds
	shares shares

	// MaxState is the size of the state, in bytes, at which Check begins to refuse commands that add to the state.
	// It must be set before the first call of Check.
	MaxState int64
}

var _ raft.FSM = (*FSM)(nil)

// DefaultMaxState is the default of FSM.MaxState.
const DefaultMaxState = 512 << 20

// New returns a state machine that changes the store. Nothing else may change the store.
func New(store *state.Store, logger hclog.Logger) *FSM {
	return &FSM{
		store:    store,
		logger:   logger,
		kinds:    allKinds(),
		shares:   shares{byOwner: map[shareKey]*share{}},
		MaxState: DefaultMaxState,
	}
}

// position is the place of a command in the log.
type position struct {
	index  uint64
	term   uint64
	number int       // position of the command within the entry, from 0 up
	time   time.Time // time of the entry
}

// Apply applies one entry and returns a []*commandpb.Result, one result for
// each command, in order. It panics on an entry that it cannot decode: the node
// must stop, because its state would diverge from the others'.
func (f *FSM) Apply(log *raft.Log) any {
	var entry commandpb.Entry
	if err := proto.Unmarshal(log.Data, &entry); err != nil {
		panic(fmt.Sprintf("log entry %d is damaged or of a newer build: %v", log.Index, err))
	}
	e := f.store.Begin()
	at := f.entryTime(&entry)
	// Requests with older ids are refused by their age from now on.
	e.Command().ForgetRequests(at.Add(-state.RequestWindow))
	results := make([]*commandpb.Result, len(entry.GetCommands()))
	for n, command := range entry.GetCommands() {
		p := position{index: log.Index, term: log.Term, number: n, time: at}
		results[n] = f.apply(e, p, command)
		results[n].Index = log.Index
	}
	e.Commit(log.Index, at)
	return results
}

// entryTime returns the time that the leader gave the entry, but never a time before that of the previous entry.
func (f *FSM) entryTime(entry *commandpb.Entry) time.Time {
	at := time.Unix(0, entry.GetTime()).UTC()
	if last := f.store.Meta().Time; at.Before(last) {
		return last
	}
	return at
}

// Snapshot returns the state as it is between two entries.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	return snapshot{f.store.Snapshot()}, nil
}

// Restore replaces the state by a snapshot, or leaves it untouched and returns
// an error if the snapshot is damaged.
func (f *FSM) Restore(r io.ReadCloser) error {
	defer r.Close()
	return f.store.Restore(r)
}

type snapshot struct{ state *state.Snapshot }

// Persist writes the snapshot to the sink and closes it.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.state.WriteTo(sink); err != nil {
		if cancelErr := sink.Cancel(); cancelErr != nil {
			return fmt.Errorf("%w (and cancel: %w)", err, cancelErr)
		}
		return err
	}
	return sink.Close()
}

// Release does nothing: a snapshot holds nothing.
func (snapshot) Release() {}
