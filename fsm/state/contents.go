package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/internal/radix"
)

// tree has the rows of a table in the order of one of its indexes.
type tree = radix.Tree[proto.Message]

// contents are the rows of all tables. Each table has a run of trees, which begins with that of its primary index.
type contents struct {
	trees      []tree
	size       int64                       // total size of the encoded rows, in bytes
	changes    []*radix.Txn[proto.Message] // uncommitted changes of an entry to each tree; nil outside of entries
	keyBuffers [2][]byte                   // reused for the old and the new key of a row that changes
}

// edit returns a copy of the contents that an entry may change.
func (c contents) edit() contents {
	return contents{
		trees:      c.trees,
		size:       c.size,
		changes:    make([]*radix.Txn[proto.Message], len(c.trees)),
		keyBuffers: [2][]byte{make([]byte, 0, 4*keyCapacity), make([]byte, 0, 4*keyCapacity)},
	}
}

// get returns the row with the key in tree n, or nil.
func (c contents) get(n int, key []byte) proto.Message {
	var row proto.Message
	if c.changes != nil && c.changes[n] != nil {
		row, _ = c.changes[n].Get(key)
	} else {
		row, _ = c.trees[n].Get(key)
	}
	return row
}

// tree returns tree n with the changes made so far.
func (c contents) tree(n int) tree {
	if c.changes != nil && c.changes[n] != nil {
		return c.changes[n].Tree()
	}
	return c.trees[n]
}

// change returns the transaction that changes tree n, and begins it if necessary.
func (c contents) change(n int) *radix.Txn[proto.Message] {
	if c.changes[n] == nil {
		c.changes[n] = c.trees[n].Txn()
	}
	return c.changes[n]
}

// commit returns the changed contents and wakes the watchers of what was changed.
func (c contents) commit() contents {
	trees := slices.Clone(c.trees)
	for n, changed := range c.changes {
		if changed != nil {
			trees[n] = changed.Commit()
		}
	}
	return contents{trees: trees, size: c.size}
}
