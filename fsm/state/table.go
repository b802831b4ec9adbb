package state

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/internal/radix"
)

// primary is the name of the index of the row's own key.
const primary = "id"

// table describes the rows of one kind: their key and their other indexes.
type table[M proto.Message] struct {
	name    string
	id      func(key, M) key // appends the row's key
	indexes []index[M]

	// keys has a function for each of the table's trees, which appends a row's key in that tree.
	// It returns nil for a row that is not in the tree.
	keys []func([]byte, proto.Message) []byte
	// first is the position of the table's first tree in contents.trees.
	first int
}

// index is a further order of a table's rows. Its keys need not be unique. A
// row whose key is nil is not in the index.
type index[M proto.Message] struct {
	name string
	key  func(key, M) key
}

// rows is the interface of all tables for the store and the snapshot codec.
type rows interface {
	place(first int) (next int)
	newTrees() []tree
	tableName() string
	decode(data []byte) (proto.Message, error)
	every(tx *Tx) iter.Seq[proto.Message]
	accepts(row proto.Message) bool
	key(to []byte, row proto.Message) []byte // appends the row's primary key
	lookup(in contents, row proto.Message) proto.Message
	replace(in contents, old, row proto.Message)
}

func (t *table[M]) tableName() string { return t.name }

func (t *table[M]) rowName() protoreflect.FullName {
	var none M
	return none.ProtoReflect().Descriptor().FullName()
}

// place assigns the table its positions in contents.trees, beginning at first, and returns the next free position.
func (t *table[M]) place(first int) (next int) {
	t.first = first
	t.keys = []func([]byte, proto.Message) []byte{t.key}
	for _, ix := range t.indexes {
		t.keys = append(t.keys, func(k []byte, row proto.Message) []byte {
			k = ix.key(k, row.(M))
			if len(k) == 0 {
				return nil
			}
			return t.id(k, row.(M)) // The primary key makes the key in the tree unique.
		})
	}
	return first + len(t.keys)
}

// newTrees returns empty trees, one for each key of the rows.
func (t *table[M]) newTrees() []tree {
	var trees []tree
	for _, key := range t.keys {
		trees = append(trees, radix.New(key))
	}
	return trees
}

func (t *table[M]) accepts(row proto.Message) bool {
	_, ok := row.(M)
	return ok
}

func (t *table[M]) decode(data []byte) (proto.Message, error) {
	var none M
	row := none.ProtoReflect().New().Interface().(M)
	if err := proto.Unmarshal(data, row); err != nil {
		return nil, fmt.Errorf("decode row of %s: %w", t.name, err)
	}
	return row, nil
}

func (t *table[M]) key(to []byte, row proto.Message) []byte { return t.id(to, row.(M)) }

// lookup returns the stored row that has the same key as row, or nil.
func (t *table[M]) lookup(in contents, row proto.Message) proto.Message {
	return in.get(t.first, t.key(nil, row))
}

// replace puts row in the place of old, which has the same key. Either may be nil.
func (t *table[M]) replace(in contents, old, row proto.Message) {
	for n, key := range t.keys {
		var before, after []byte
		if old != nil {
			before = key(in.keyBuffers[0][:0], old)
		}
		if row != nil {
			after = key(in.keyBuffers[1][:0], row)
		}
		if before != nil && !bytes.Equal(before, after) {
			in.change(t.first + n).Delete(before)
		}
		if after != nil {
			in.change(t.first+n).Put(after, row)
		}
	}
}

// get returns the row with the key, or the nil message.
func (t *table[M]) get(tx *Tx, id []byte) M {
	tx.observe(t.first, id)
	row, found := tx.contents.get(t.first, id).(M)
	if !found || !tx.shows(row) {
		var none M
		return none
	}
	return row
}

// ascend yields the rows whose index key has the prefix, in key order.
func (t *table[M]) ascend(tx *Tx, index string, prefix []byte) iter.Seq[M] {
	n := t.tree(index)
	tx.observe(n, prefix)
	return typed[M](tx, tx.contents.tree(n).Ascend(prefix))
}

// descend yields the rows whose index key has the prefix, in reverse order.
func (t *table[M]) descend(tx *Tx, index string, prefix []byte) iter.Seq[M] {
	n := t.tree(index)
	tx.observe(n, prefix)
	return typed[M](tx, tx.contents.tree(n).Descend(prefix))
}

// tree returns the number of an index's tree.
func (t *table[M]) tree(name string) int {
	if name == primary {
		return t.first
	}
	n := slices.IndexFunc(t.indexes, func(ix index[M]) bool { return ix.name == name })
	if n < 0 {
		panic(fmt.Sprintf("state: table %s has no index %s", t.name, name))
	}
	return t.first + 1 + n
}

func (t *table[M]) every(tx *Tx) iter.Seq[proto.Message] {
	return tx.contents.tree(t.first).Ascend(nil)
}

func typed[M proto.Message](tx *Tx, rows iter.Seq[proto.Message]) iter.Seq[M] {
	return func(more func(M) bool) {
		for row := range rows {
			if tx.shows(row) && !more(row.(M)) {
				return
			}
		}
	}
}

// check panics on an error that can only come from a bug in this package.
func check(table string, err error) {
	if err != nil {
		panic(fmt.Sprintf("state: table %s: %v", table, err))
	}
}
