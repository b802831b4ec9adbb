package rpctest

import (
	"time"

	"waypoint/fsm/state"
)

// Put writes a row without a command, for a state that would take many commands to reach.
func Put[M state.Row](f *Fixture, row M) {
	f.Change(func(tx *state.WriteTx) { state.Put(tx, row) })
}

// Change edits the state without a command, as a restore does, and leaves the index as it is.
// Commands of other goroutines wait meanwhile, so the hook of OnApply must not call it.
func (f *Fixture) Change(edit func(*state.WriteTx)) {
	f.mu.Lock()
	defer f.mu.Unlock()

	entry := f.Store.Begin()
	tx := entry.Command()
	edit(tx)
	tx.Commit()
	entry.Commit(f.Store.Meta().Index, time.Now())
}
