// Package twin checks that the state machine is deterministic. It applies each log entry to a second state machine
// too, which it has restored from a snapshot of the first, and compares the results and the states.
//
// It must not know what any command means.
package twin

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/fsm"
	"waypoint/fsm/state"
)

// restoreInterval is the number of entries after which the twin is restored again.
// A restore costs as much as dozens of entries, so the twin is not restored for each of them.
const restoreInterval = 64

// Pair is a state machine with its twin. One goroutine at a time may use it.
type Pair struct {
	original, twin replica

	// applied counts the entries since the twin was restored.
	applied int
	// meta is the original's first row as the twin knows it. Each write to a store replaces that row.
	meta proto.Message
	// equal has the rows of the original that have been compared, each with the twin's row. Commands
	// replace rows instead of changing them, so only new rows are compared after each entry.
	equal map[proto.Message]proto.Message
}

// New gives a twin to the state machine that changes the store.
// Between two entries, the caller may restore a snapshot into the store, or write to it.
func New(original *fsm.FSM, store *state.Store) *Pair {
	twinStore := state.New()
	return &Pair{
		original: replica{fsm: original, store: store},
		twin:     replica{fsm: fsm.New(twinStore, hclog.NewNullLogger()), store: twinStore},
		equal:    map[proto.Message]proto.Message{},
	}
}

// Apply applies the entry to both state machines, and returns the results of the original.
// It returns an error if their results or their states differ.
func (p *Pair) Apply(entry *raft.Log) ([]*commandpb.Result, error) {
	if p.applied >= restoreInterval || p.isBehind() {
		if err := p.Restore(); err != nil {
			return nil, err
		}
	}
	results := p.original.apply(entry)
	twinResults := p.twin.apply(entry)
	p.applied++
	p.meta = p.original.meta()

	if err := p.compareResults(entry, results, twinResults); err != nil {
		return nil, fmt.Errorf("entry %d is not deterministic: %w", entry.Index, err)
	}
	if err := p.compareRows(); err != nil {
		return nil, fmt.Errorf("entry %d is not deterministic: %w", entry.Index, err)
	}
	return results, nil
}

// Restore replaces the twin by a snapshot of the original now. The next entry then shows
// whether its commands depend on anything that a snapshot lacks.
// Like Compare, it returns an error if the twin that it replaces has another snapshot.
func (p *Pair) Restore() error {
	snapshot, err := p.original.snapshot()
	if err != nil {
		return err
	}
	if err := p.compareSnapshot(snapshot); err != nil {
		return err
	}
	clear(p.equal)
	p.twin.fsm = fsm.New(p.twin.store, hclog.NewNullLogger())
	if err := p.twin.store.Restore(bytes.NewReader(snapshot)); err != nil {
		return err
	}
	p.applied = 0
	p.meta = p.original.meta()
	return nil
}

// Compare returns an error if the snapshots of the two state machines differ.
// It finds what Apply cannot, such as a row that was changed in place.
func (p *Pair) Compare() error {
	snapshot, err := p.original.snapshot()
	if err != nil {
		return err
	}
	return p.compareSnapshot(snapshot)
}

// isBehind reports whether the caller has changed the original's store since the last entry.
func (p *Pair) isBehind() bool { return p.original.meta() != p.meta }

// compareResults compares what the commands have returned, and what is remembered of them for retries.
func (p *Pair) compareResults(entry *raft.Log, results, twinResults []*commandpb.Result) error {
	var decoded commandpb.Entry
	if err := proto.Unmarshal(entry.Data, &decoded); err != nil {
		return err
	}
	for i, command := range decoded.GetCommands() {
		if !proto.Equal(results[i], twinResults[i]) {
			return fmt.Errorf("{%v} results in {%v}, but on the twin in {%v}", command, results[i], twinResults[i])
		}
		request, twinRequest := p.original.request(command), p.twin.request(command)
		if !proto.Equal(request, twinRequest) {
			return fmt.Errorf("{%v} is remembered as {%v}, but on the twin as {%v}", command, request, twinRequest)
		}
	}
	return nil
}

func (p *Pair) compareSnapshot(snapshot []byte) error {
	if p.isBehind() {
		return nil
	}
	twinSnapshot, err := p.twin.snapshot()
	if err != nil || bytes.Equal(snapshot, twinSnapshot) {
		return err
	}
	clear(p.equal)
	return errors.Join(errors.New("the twin has another snapshot"), p.compareRows())
}

func (p *Pair) compareRows() error {
	rows, twinRows := p.original.rows(), p.twin.rows()
	for i := range min(len(rows), len(twinRows)) {
		row, twinRow := rows[i], twinRows[i]
		if p.equal[row] == twinRow {
			continue
		}
		if !proto.Equal(row, twinRow) {
			return fmt.Errorf("the state has the row\n\t%T{%v}\nwhere the twin has\n\t%T{%v}", row, row, twinRow, twinRow)
		}
		p.equal[row] = twinRow
	}
	if len(rows) != len(twinRows) {
		return fmt.Errorf("the state has %d rows, but the twin has %d", len(rows), len(twinRows))
	}
	if size, twinSize := p.original.store.Size(), p.twin.store.Size(); size != twinSize {
		return fmt.Errorf("the state counts %d bytes, but the twin counts %d: a row was changed after state.Put", size, twinSize)
	}
	return nil
}

// replica is a state machine with the store that it changes.
type replica struct {
	fsm   *fsm.FSM
	store *state.Store
}

func (r replica) apply(entry *raft.Log) []*commandpb.Result {
	return r.fsm.Apply(entry).([]*commandpb.Result)
}

func (r replica) snapshot() ([]byte, error) {
	var data bytes.Buffer
	_, err := r.store.Snapshot().WriteTo(&data)
	return data.Bytes(), err
}

func (r replica) rows() []proto.Message { return slices.Collect(r.store.Read().Rows()) }

func (r replica) request(command *commandpb.Command) *commandpb.Request {
	return r.store.Read().Request(command.GetTokenId(), command.GetRequestId())
}

// meta returns the row with the index of the newest entry, or nil if the store is empty.
func (r replica) meta() proto.Message {
	for row := range r.store.Read().Rows() {
		return row
	}
	return nil
}
