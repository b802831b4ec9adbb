package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/internal/radix"
)

// tree has the rows of a table in the order of one of its indexes.
type tree = radix.Tree[proto.Message]

// contents are the rows of all tables: the trees of each, the primary one first.
type contents struct {
	trees   []tree
	size    int64                       // of the rows as they are encoded, in bytes
	changes []*radix.Txn[proto.Message] // of an entry, by tree; nil: there are none
	rooms   [2][]byte                   // for keys while a row is changed
}

// edit returns the same contents for an entry, which may change them.
func (c contents) edit() contents {
	return contents{
		trees:   c.trees,
		size:    c.size,
		changes: make([]*radix.Txn[proto.Message], len(c.trees)),
		rooms:   [2][]byte{make([]byte, 0, 4*keyRoom), make([]byte, 0, 4*keyRoom)},
	}
}

// get returns the row with the key, or nil.
func (c contents) get(n int, key []byte) proto.Message {
	var row proto.Message
	if c.changes != nil && c.changes[n] != nil {
		row, _ = c.changes[n].Get(key)
	} else {
		row, _ = c.trees[n].Get(key)
	}
	return row
}

// tree returns a tree as it is now.
func (c contents) tree(n int) tree {
	if c.changes != nil && c.changes[n] != nil {
		return c.changes[n].Tree()
	}
	return c.trees[n]
}

// change returns a tree for changes.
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
