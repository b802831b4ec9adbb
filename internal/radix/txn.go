package radix

import "slices"

// keyRoom is how long most keys are at most.
const keyRoom = 128

// Txn changes a tree. Only one goroutine may use it.
type Txn[V any] struct {
	tree     Tree[V]
	mark     *chan struct{} // marks the nodes that only this transaction has
	replaced []*node[V]     // nodes that this transaction has replaced, and that readers may still have
	scratch  []byte         // a buffer for a key
}

// Txn begins a transaction. Of several for one tree, only one may be committed.
func (t Tree[V]) Txn() *Txn[V] {
	return &Txn[V]{tree: t, mark: new(chan struct{}), scratch: make([]byte, 0, keyRoom)}
}

// Tree returns the tree as it is now. Later changes do not change it.
func (t *Txn[V]) Tree() Tree[V] {
	t.mark = new(chan struct{})
	return t.tree
}

// Get returns the value with the key.
func (t *Txn[V]) Get(key []byte) (value V, found bool) { return t.tree.get(t.scratch, key) }

// Commit returns the changed tree and wakes those who wait for the changes. It ends the transaction.
func (t *Txn[V]) Commit() Tree[V] {
	changed := make(chan struct{})
	close(changed)
	for _, n := range t.replaced {
		if mark := n.mark.Swap(&changed); mark != nil && *mark != nil {
			close(*mark)
		}
	}
	t.replaced = nil
	return t.Tree()
}

// Put inserts a value, or replaces the one with the same key.
func (t *Txn[V]) Put(key []byte, value V) {
	leaf := t.node(value, nil)
	nearest := t.tree.nearest(t.scratch, key)
	shared := common(key, nearest)
	n := t.writable(&t.tree.root)
	for {
		i, found := n.branch.search(key[n.branch.depth])
		if !found {
			n.branch.insert(i, edge[V]{key[n.branch.depth], leaf})
			return
		}
		next := &n.branch.edges[i].node
		switch {
		case shared == len(key) && (*next).branch == nil:
			t.drop(*next)
			*next = leaf
			return
		case (*next).beyond(shared):
			split := &branch[V]{shared, []edge[V]{{nearest[shared], t.moved(*next)}, {key[shared], leaf}}}
			if key[shared] < nearest[shared] {
				slices.Reverse(split.edges)
			}
			var none V
			*next = t.node(none, split)
			return
		}
		n = t.writable(next)
	}
}

// Delete removes the value with the key. It returns false if there is none.
func (t *Txn[V]) Delete(key []byte) bool {
	if _, found := t.Get(key); !found {
		return false
	}
	at := &t.tree.root
	for {
		n := t.writable(at)
		i, _ := n.branch.search(key[n.branch.depth])
		next := &n.branch.edges[i].node
		if (*next).branch != nil {
			at = next
			continue
		}
		t.drop(*next)
		n.branch.edges = slices.Delete(n.branch.edges, i, i+1)
		if len(n.branch.edges) == 1 && n != t.tree.root {
			*at = n.branch.edges[0].node
		}
		return true
	}
}

func (t *Txn[V]) node(value V, b *branch[V]) *node[V] {
	n := &node[V]{value: value, branch: b}
	n.mark.Store(t.mark)
	return n
}

// writable returns the branch at a place in the tree. If readers may have the branch, writable first replaces it by
// a copy.
func (t *Txn[V]) writable(at **node[V]) *node[V] {
	if n := *at; n.mark.Load() != t.mark {
		t.drop(n)
		*at = t.node(n.value, &branch[V]{n.branch.depth, slices.Clone(n.branch.edges)})
	}
	return *at
}

// moved returns the node to put below a new branch in place of n. Readers may watch n for a prefix that other keys
// in the new branch have too, so n is dropped, which wakes them.
func (t *Txn[V]) moved(n *node[V]) *node[V] {
	if n.mark.Load() == t.mark {
		return n
	}
	t.drop(n)
	return &node[V]{value: n.value, branch: n.branch} // without the mark: others may have the branch
}

// drop notes that the newest tree no longer has a node.
func (t *Txn[V]) drop(n *node[V]) {
	if n.mark.Load() != t.mark {
		t.replaced = append(t.replaced, n)
	}
}

// insert adds an edge. It leaves less room for more than append would.
func (b *branch[V]) insert(i int, e edge[V]) {
	if n := len(b.edges); n == cap(b.edges) {
		b.edges = append(slices.Grow([]edge[V](nil), n+2+n/4), b.edges...)
	}
	b.edges = slices.Insert(b.edges, i, e)
}
