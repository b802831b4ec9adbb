package rpctest

import (
	"time"

	"waypoint/fsm/state"
)

// Put writes a row without a command, for a state that would take many commands to reach.
func Put[M state.Row](f *Fixture, row M) {
	entry := f.Store.Begin()
	change := entry.Command()
	state.Put(change, row)
	change.Commit()
	entry.Commit(f.Store.Meta().Index, time.Now())
}
