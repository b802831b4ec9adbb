package state

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/internal/radix"
)

// primary is the name of the index of the row's own key.
const primary = "id"

// table describes the rows of one kind: their key and their other indexes.
type table[M proto.Message] struct {
	name    string
	id      func(key, M) key // appends the row's key
	indexes []index[M]

	keys  []func([]byte, proto.Message) []byte // of its trees; nil: the row is not in the tree
	first int                                  // of the trees in contents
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
	every(r *reader) iter.Seq[proto.Message]
	accepts(row proto.Message) bool
	key(to []byte, row proto.Message) []byte // appends it
	same(in contents, row proto.Message) proto.Message
	replace(in contents, old, row proto.Message)
}

func (t *table[M]) tableName() string { return t.name }

// place gives the table the trees from first up in contents, and returns which one is the next.
func (t *table[M]) place(first int) (next int) {
	t.first = first
	t.keys = []func([]byte, proto.Message) []byte{t.key}
	for _, ix := range t.indexes {
		t.keys = append(t.keys, func(k []byte, row proto.Message) []byte {
			k = ix.key(k, row.(M))
			if len(k) == 0 {
				return nil
			}
			return t.id(k, row.(M)) // keys in trees are unique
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

// same returns the row that has the same key, or nil.
func (t *table[M]) same(in contents, row proto.Message) proto.Message {
	return in.get(t.first, t.key(nil, row))
}

// replace puts a row in the place of another one with the same key. Either may be nil.
func (t *table[M]) replace(in contents, old, row proto.Message) {
	for n, key := range t.keys {
		var before, after []byte
		if old != nil {
			before = key(in.rooms[0][:0], old)
		}
		if row != nil {
			after = key(in.rooms[1][:0], row)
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
func (t *table[M]) get(r *reader, id []byte) M {
	r.observe(t.first, id)
	row, found := r.contents.get(t.first, id).(M)
	if !found || !r.shows(row) {
		var none M
		return none
	}
	return row
}

// ascend yields the rows whose index key has the prefix, in key order.
func (t *table[M]) ascend(r *reader, index string, prefix []byte) iter.Seq[M] {
	n := t.tree(index)
	r.observe(n, prefix)
	return typed[M](r, r.contents.tree(n).Ascend(prefix))
}

// descend yields the rows whose index key has the prefix, in reverse order.
func (t *table[M]) descend(r *reader, index string, prefix []byte) iter.Seq[M] {
	n := t.tree(index)
	r.observe(n, prefix)
	return typed[M](r, r.contents.tree(n).Descend(prefix))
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

func (t *table[M]) every(r *reader) iter.Seq[proto.Message] {
	return r.contents.tree(t.first).Ascend(nil)
}

func typed[M proto.Message](r *reader, rows iter.Seq[proto.Message]) iter.Seq[M] {
	return func(more func(M) bool) {
		for row := range rows {
			if r.shows(row) && !more(row.(M)) {
				return
			}
		}
	}
}

// check stops the process on what can only be a defect of this package.
func check(table string, err error) {
	if err != nil {
		panic(fmt.Sprintf("state: table %s: %v", table, err))
	}
}
