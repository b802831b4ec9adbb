// Package twin checks that the state machine is deterministic. It applies each log entry to a second state machine
// too, which it has restored from a snapshot of the first, and compares the results and the states.
//
// It must not know what any command means.
package twin

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/fsm"
	"waypoint/fsm/state"
)

// Pair is a state machine with its twin. One goroutine at a time may use it.
type Pair struct {
	original, twin replica
}

// replica is a state machine with the store that it changes.
type replica struct {
	fsm   *fsm.FSM
	store *state.Store
}

// New gives a twin to the state machine that changes the store.
// Between two entries, the caller may restore a snapshot into the store, or write to it.
func New(original *fsm.FSM, store *state.Store) *Pair {
	twinStore := state.New()
	return &Pair{
		original: replica{fsm: original, store: store},
		twin:     replica{fsm: fsm.New(twinStore, hclog.NewNullLogger()), store: twinStore},
	}
}

// Apply applies the entry to both state machines, and returns the results of the original.
// It returns an error if their results or their states differ.
func (p *Pair) Apply(entry *raft.Log) ([]*commandpb.Result, error) {
	before, err := p.original.snapshot()
	if err != nil {
		return nil, err
	}
	if err := p.twin.store.Restore(bytes.NewReader(before)); err != nil {
		return nil, err
	}
	results, twinResults := p.original.apply(entry), p.twin.apply(entry)
	for i := range results {
		if !proto.Equal(results[i], twinResults[i]) {
			return nil, fmt.Errorf("command %d of entry %d results in %v, but on the twin in %v",
				i, entry.Index, results[i], twinResults[i])
		}
	}
	after, err := p.original.snapshot()
	if err != nil {
		return nil, err
	}
	twinAfter, err := p.twin.snapshot()
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(after, twinAfter) {
		return nil, fmt.Errorf("after entry %d, the twin's state differs", entry.Index)
	}
	return results, nil
}

func (r replica) apply(entry *raft.Log) []*commandpb.Result {
	return r.fsm.Apply(entry).([]*commandpb.Result)
}

func (r replica) snapshot() ([]byte, error) {
	var data bytes.Buffer
	_, err := r.store.Snapshot().WriteTo(&data)
	return data.Bytes(), err
}
