// Package radix keeps values sorted by keys in persistent radix trees: readers have the
// tree as it was, while a transaction changes a copy that shares nearly everything with it.
// Readers can wait for changes of what they read.
//
// Trees need little memory, since there may be several for millions of values: they do not
// store keys but compute them from the values, and they only make channels for those who wait.
//
// The package must not know what the values are.
package radix

import (
	"bytes"
	"iter"
	"sync/atomic"
)

// Tree is a set of values that never changes. Any goroutine may use it.
type Tree[V any] struct {
	key  func([]byte, V) []byte
	root *node[V] // a branch of depth 0
}

// node is a leaf with a value or, if branch is set, an inner node.
type node[V any] struct {
	// mark is one of three things: nil; the mark of the transaction that made the node, which points to a nil
	// channel; or a channel that is closed when the node is no longer part of the newest tree.
	mark   atomic.Pointer[chan struct{}]
	value  V
	branch *branch[V]
}

// branch has all values whose keys are the same up to depth, with an edge for each byte that
// follows. Only the root has fewer than two edges.
type branch[V any] struct {
	depth int
	edges []edge[V] // sorted
}

type edge[V any] struct {
	label byte
	node  *node[V]
}

// New returns an empty tree. key appends the key of a value, which must always be the same. No key may be empty
// or a prefix of another.
func New[V any](key func(to []byte, of V) []byte) Tree[V] {
	return Tree[V]{key, &node[V]{branch: &branch[V]{}}}
}

// Get returns the value with the key.
func (t Tree[V]) Get(key []byte) (value V, found bool) { return t.get(nil, key) }

func (t Tree[V]) get(scratch, key []byte) (value V, found bool) {
	if n := t.find(scratch, key); n != nil && n.branch == nil {
		return n.value, true
	}
	return value, false
}

// Ascend yields the values whose keys begin with the prefix, in the order of their keys.
func (t Tree[V]) Ascend(prefix []byte) iter.Seq[V] {
	n := t.find(nil, prefix)
	return func(yield func(V) bool) {
		if n != nil {
			n.ascend(yield)
		}
	}
}

// Descend yields the same values as Ascend in reverse order.
func (t Tree[V]) Descend(prefix []byte) iter.Seq[V] {
	n := t.find(nil, prefix)
	return func(yield func(V) bool) {
		if n != nil {
			n.descend(yield)
		}
	}
}

// Watch returns a channel that is closed when Ascend may yield something else for the prefix in a newer
// tree.
func (t Tree[V]) Watch(prefix []byte) <-chan struct{} {
	n := t.find(nil, prefix)
	if n == nil {
		n = t.gap(prefix)
	}
	for {
		mark := n.mark.Load()
		if mark != nil && *mark != nil {
			return *mark
		}
		changed := make(chan struct{})
		if n.mark.CompareAndSwap(mark, &changed) {
			return changed
		}
	}
}

// find returns the node that has all values whose keys begin with the prefix, nil if there are
// none. scratch is a buffer for a key, and may be nil.
func (t Tree[V]) find(scratch, prefix []byte) *node[V] {
	n := t.root
	for n.branch != nil && n.branch.depth < len(prefix) {
		i, ok := n.branch.search(prefix[n.branch.depth])
		if !ok {
			return nil
		}
		n = n.branch.edges[i].node
	}
	// Only bytes at branches have been compared.
	if !bytes.HasPrefix(t.keyIn(scratch, n), prefix) {
		return nil
	}
	return n
}

// gap returns the branch that changes when the first value whose key begins with the prefix is put.
func (t Tree[V]) gap(prefix []byte) *node[V] {
	shared := common(prefix, t.nearest(nil, prefix))
	n := t.root
	for {
		i, ok := n.branch.search(prefix[n.branch.depth])
		if !ok || n.branch.edges[i].node.beyond(shared) {
			return n
		}
		n = n.branch.edges[i].node
	}
}

// nearest returns the stored key that shares the longest prefix with key, or nil if the tree is empty. The result
// is built in scratch.
func (t Tree[V]) nearest(scratch, key []byte) []byte {
	n := t.root
	for n.branch != nil && n.branch.depth < len(key) {
		i, ok := n.branch.search(key[n.branch.depth])
		if !ok {
			break
		}
		n = n.branch.edges[i].node
	}
	return t.keyIn(scratch, n)
}

// keyIn returns the key of a value in the node, nil if it has none.
func (t Tree[V]) keyIn(scratch []byte, n *node[V]) []byte {
	for n.branch != nil {
		if len(n.branch.edges) == 0 {
			return nil
		}
		n = n.branch.edges[0].node
	}
	return t.key(scratch[:0], n.value)
}

// beyond reports whether all keys in the node have more than this number of first bytes in common.
func (n *node[V]) beyond(shared int) bool { return n.branch == nil || n.branch.depth > shared }

func (n *node[V]) ascend(yield func(V) bool) bool {
	if n.branch == nil {
		return yield(n.value)
	}
	for _, e := range n.branch.edges {
		if !e.node.ascend(yield) {
			return false
		}
	}
	return true
}

func (n *node[V]) descend(yield func(V) bool) bool {
	if n.branch == nil {
		return yield(n.value)
	}
	for i := len(n.branch.edges) - 1; i >= 0; i-- {
		if !n.branch.edges[i].node.descend(yield) {
			return false
		}
	}
	return true
}

// search returns the place of the edge with the label, or where it belongs.
func (b *branch[V]) search(label byte) (i int, found bool) {
	from, to := 0, len(b.edges)
	for from < to {
		middle := (from + to) / 2
		if b.edges[middle].label < label {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from, from < len(b.edges) && b.edges[from].label == label
}

// common returns how many first bytes two keys have in common.
func common(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}
