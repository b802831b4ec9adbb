package state

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
)

// Entry holds the changes that one log entry makes to the state. Readers see all of them together
// with the entry's index, or none of them. Only package fsm makes entries.
type Entry struct {
	store *Store
	tx    *Tx
}

// Begin starts an entry. Readers see none of its changes until Commit. There must be only one
// entry at a time.
func (s *Store) Begin() *Entry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return &Entry{
		store: s,
		tx:    &Tx{tables: s.tables, contents: s.contents.edit(), requests: s.requests, replaced: s.replaced},
	}
}

// Command starts the transaction of the entry's next command, which sees what
// the earlier commands did.
func (e *Entry) Command() *WriteTx {
	return &WriteTx{Tx: e.tx}
}

// Commit records the entry's index and time in the state, shows the new state
// to readers, and wakes the watchers of what changed and the callers of Store.WaitIndex.
func (e *Entry) Commit(index uint64, at time.Time) {
	meta := proto.CloneOf(e.tx.metaRow())
	meta.Index = index
	meta.Time = at.UnixNano()
	Put(e.Command(), meta)

	// A reader that sees the changes must not get an index from before them.
	e.store.mu.Lock()
	defer e.store.mu.Unlock()
	e.store.contents = e.tx.contents.commit()
	e.store.advance(metaOf(meta))
}

// WriteTx is the transaction of one command: all of its changes stay in the
// entry or, after Abort, none. Its queries see its own changes.
//
// Rows that are put belong to the state from then on. A list must be collected
// before the rows that it yields are changed or removed.
type WriteTx struct {
	*Tx
	undo []change // the newest last
}

// change is a row that was put or deleted.
type change struct {
	table    rows
	old, new proto.Message // old is nil for an inserted row, and new for a deleted row
}

// Commit keeps the changes.
func (w *WriteTx) Commit() { w.undo = nil }

// Abort undoes the changes. After Commit it does nothing.
func (w *WriteTx) Abort() {
	for _, c := range slices.Backward(w.undo) {
		w.swap(c.table, c.new, c.old)
	}
	w.undo = nil
}

// Put inserts a row or replaces the one with the same key.
func Put[M Row](w *WriteTx, row M) {
	table := w.tables.of(row)
	w.replace(table, table.lookup(w.contents, row), row)
}

// Delete removes the row with the same key, which must be there.
func Delete[M Row](w *WriteTx, row M) {
	table := w.tables.of(row)
	old := table.lookup(w.contents, row)
	if old == nil {
		panic(fmt.Sprintf("state: table %s does not have the row to delete", table.tableName()))
	}
	w.replace(table, old, nil)
}

func (w *WriteTx) replace(table rows, old, row proto.Message) {
	w.swap(table, old, row)
	w.undo = append(w.undo, change{table, old, row})
}

func (w *WriteTx) swap(table rows, old, row proto.Message) {
	table.replace(w.contents, old, row)
	w.contents.size += int64(proto.Size(row) - proto.Size(old))
}
