package state

import (
	"iter"

	"google.golang.org/protobuf/proto"

	"waypoint/internal/access"
)

// Tx reads the state as it was at one moment. Its queries are in the files of the
// tables that they read. What they return is shared with other readers: clone a message
// before changing it. A missing object is nil.
//
// A reference or filter field that is empty matches everything. Lists of
// operations are newest first, lists of named things are sorted by name.
type Tx struct {
	tables   *tables
	contents contents
	requests *requestLog
	replaced <-chan struct{} // closed when the store restores a snapshot
	watches  *WatchSet       // records what the queries read; nil records nothing
	scope    *access.Scope   // hides the rows outside of it; nil hides nothing
}

// Size is like Store.Size, for this view.
func (tx *Tx) Size() int64 { return tx.contents.size }

// Rows yields the rows of all tables in the order of a snapshot, without the remembered requests. It ignores the scope.
func (tx *Tx) Rows() iter.Seq[proto.Message] {
	return func(yield func(proto.Message) bool) {
		for _, table := range tx.tables.inOrder() {
			if table == tx.tables.requests {
				continue
			}
			for row := range table.every(tx) {
				if !yield(row) {
					return
				}
			}
		}
	}
}

// Watch returns the same view, but its queries add what they read to ws. A
// restore also fires ws.
func (tx *Tx) Watch(ws *WatchSet) *Tx {
	watched := *tx
	watched.watches = ws
	ws.add(tx.replaced)
	return &watched
}

// observe notes that the rows whose keys begin with the prefix are read from a tree.
func (tx *Tx) observe(tree int, prefix []byte) {
	if tx.watches != nil {
		tx.watches.add(tx.contents.tree(tree).Watch(prefix))
	}
}
