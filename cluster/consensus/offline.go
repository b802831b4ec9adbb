package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/cluster/raftstore"
	"waypoint/errs"
	"waypoint/internal/task"
)

// Offline is the replicated state of a node that is not running: its snapshot and its
// whole log, including entries that may never have been committed.
type Offline struct {
	Index uint64 // index of the newest entry
	Term  uint64 // term of the newest entry
	// Unconfirmed are the newest entries with commands that may not have been committed, oldest
	// first. A leader proposes one such entry at a time, so an entry is known to be committed
	// if another entry with commands follows it in the same term.
	Unconfirmed []Unconfirmed

	fsm      StateMachine
	stores   *raftstore.Stores
	previous raft.Log // index and term of the last applied entry that is not a configuration
}

// Unconfirmed describes an entry that may not have been committed.
type Unconfirmed struct {
	Index    uint64
	Time     time.Time
	Commands []string // their kinds, as in commandpb.Command
}

// OpenOffline opens the files of a node that does not run and applies all of its log to
// the state machine, which must be new. It changes nothing on disk.
func OpenOffline(l NewLog, fsm StateMachine) (*Offline, error) {
	stores, err := l.open(false)
	if err != nil {
		return nil, err
	}
	o := &Offline{fsm: fsm, stores: stores}
	// The state machine panics on an entry that it cannot decode.
	if err := task.Protect(o.load); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

func (o *Offline) load() error {
	if err := o.restore(); err != nil {
		return err
	}
	last, err := o.stores.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the end of the log: %w", err)
	}
	for index := o.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := o.stores.Log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", index, err)
		}
		if err := o.apply(&entry); err != nil {
			return err
		}
	}
	return nil
}

// restore loads the newest snapshot that is not damaged.
func (o *Offline) restore() error {
	list, err := o.stores.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var damaged []error
	for _, meta := range list {
		_, data, err := o.stores.Snapshots.Open(meta.ID)
		if err == nil {
			err = o.fsm.Restore(data)
		}
		if err == nil {
			o.Index = meta.Index
			o.Term = meta.Term
			return nil
		}
		damaged = append(damaged, fmt.Errorf("load snapshot %s: %w", meta.ID, err))
	}
	return errors.Join(damaged...)
}

func (o *Offline) apply(entry *raft.Log) error {
	o.Index = entry.Index
	o.Term = entry.Term
	if entry.Type == raft.LogConfiguration {
		return nil
	}
	if entry.Type == raft.LogCommand {
		if o.previous.Term == entry.Term {
			o.confirm(o.previous.Index)
		}
		described, err := describe(entry)
		if err != nil {
			return err
		}
		o.Unconfirmed = append(o.Unconfirmed, described)
		o.fsm.Apply(entry)
	}
	o.previous = raft.Log{Index: entry.Index, Term: entry.Term}
	return nil
}

// confirm removes the entries up to index from Unconfirmed.
func (o *Offline) confirm(index uint64) {
	for len(o.Unconfirmed) > 0 && o.Unconfirmed[0].Index <= index {
		o.Unconfirmed = o.Unconfirmed[1:]
	}
}

func describe(entry *raft.Log) (Unconfirmed, error) {
	var content commandpb.Entry
	if err := proto.Unmarshal(entry.Data, &content); err != nil {
		return Unconfirmed{}, fmt.Errorf("decode log entry %d: %w", entry.Index, err)
	}
	u := Unconfirmed{Index: entry.Index, Time: time.Unix(0, content.GetTime()).UTC()}
	for _, command := range content.GetCommands() {
		m := command.ProtoReflect()
		if field := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")); field != nil {
			u.Commands = append(u.Commands, string(field.Name()))
		}
	}
	return u, nil
}

// Recover makes the node of that id the only server and appends an entry with data, in a
// new term: both are committed, with everything before them, when the node runs. The
// entry is applied to the state machine first. If one of its commands is refused, Recover
// returns that refusal and writes nothing.
func (o *Offline) Recover(nodeID string, data []byte) error {
	term := max(o.Term, o.stores.Stable.Term()) + 1
	servers := onlyVoter(nodeID)
	entries := []*raft.Log{
		{Index: o.Index + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)},
		{Index: o.Index + 2, Term: term, Type: raft.LogCommand, Data: data},
	}
	results, _ := o.fsm.Apply(entries[1]).([]*commandpb.Result)
	for _, result := range results {
		if err := errs.FromProto(result.GetError()); err != nil {
			return err
		}
	}
	if err := o.stores.Stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	if err := o.stores.Log.StoreLogs(entries); err != nil {
		return err
	}
	o.Index += 2
	o.Term = term
	return nil
}

// Close closes the files.
func (o *Offline) Close() error { return o.stores.Close() }
