package drain

import (
	"os"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/loghistorypb"
	"waypoint/internal/logs/block"
)

// maxHeld bounds the blocks that wait for marks, in bytes.
const maxHeld = 16 << 20

// marks keep a line from being sent twice. An instance repeats the lines that it still has whenever it connects to
// another node, or to a node that has restarted. So each node records a mark for each instance: the last line that
// any node has taken for its drains. Nodes send each other their marks, and the lines of an instance that is new to
// a node are held for a moment, until the marks of the other nodes have arrived.
type marks struct {
	hold time.Duration
	pass func([]*loghistorypb.Block) // must not block

	mu      sync.Mutex
	byID    map[string]*mark
	version uint64 // counts changes
	held    map[string]*heldBlocks
	size    int // bytes of the held blocks
}

type mark struct {
	last    uint64 // seq of the last line that a node has taken
	own     bool   // this node has taken the last line itself, since it started
	version uint64
	changed time.Time
}

type heldBlocks struct {
	until  time.Time
	blocks []*loghistorypb.Block
}

// add passes on the lines that no node has taken. It holds the lines of an instance that is new here until release.
func (m *marks) add(blocks []*loghistorypb.Block) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var taken []*loghistorypb.Block
	for _, b := range blocks {
		id := b.GetHeader().GetSequence().GetId()
		known, held := m.byID[id], m.held[id]
		switch {
		case isRequests(b.GetHeader().GetSequence()):
			taken = append(taken, b)
		case known != nil && b.GetHeader().GetLast() <= known.last:
			// A node has already taken all lines of the block.
		case known != nil && known.own && held == nil:
			taken = m.take(taken, b)
		default:
			if held == nil {
				held = &heldBlocks{until: time.Now().Add(m.hold)}
				m.held[id] = held
			}
			held.blocks = append(held.blocks, b)
			m.size += block.Cost(b)
			if m.size > maxHeld {
				taken = m.takeHeld(taken, id)
			}
		}
	}
	m.pass(taken)
}

// release passes on the lines that have waited long enough, or all.
func (m *marks) release(all bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var taken []*loghistorypb.Block
	for id, held := range m.held {
		if all || time.Now().After(held.until) {
			taken = m.takeHeld(taken, id)
		}
	}
	if len(taken) > 0 {
		m.pass(taken)
	}
}

func (m *marks) takeHeld(taken []*loghistorypb.Block, id string) []*loghistorypb.Block {
	for _, b := range m.held[id].blocks {
		taken = m.take(taken, b)
		m.size -= block.Cost(b)
	}
	delete(m.held, id)
	return taken
}

// take appends a block to taken, without the lines up to the mark, and moves the mark to the end of the block.
func (m *marks) take(taken []*loghistorypb.Block, b *loghistorypb.Block) []*loghistorypb.Block {
	h := b.GetHeader()
	before := m.raise(h.GetSequence().GetId(), h.GetLast(), true)
	switch {
	case before >= h.GetLast():
		return taken
	case before >= h.GetFirst():
		h = proto.CloneOf(h) // the history shares the header
		h.Skip = before - h.GetFirst() + 1
	}
	return append(taken, &loghistorypb.Block{Header: h, Data: b.GetData()})
}

// raise moves a mark forward, and returns where it was.
func (m *marks) raise(id string, last uint64, own bool) (before uint64) {
	if known := m.byID[id]; known != nil {
		before = known.last
	}
	if last > before {
		m.version++
		m.byID[id] = &mark{last: last, own: own, version: m.version, changed: time.Now()}
	}
	return before
}

// merge takes in the marks of another node.
func (m *marks) merge(other *loghistorypb.Marks) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, last := range other.GetLast() {
		m.raise(id, last, false)
	}
}

// since returns the marks that have changed after a version, and the current version. Unless all is set, it returns
// only the marks that this node has moved itself.
func (m *marks) since(version uint64, all bool) (*loghistorypb.Marks, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if version == m.version {
		return nil, version
	}
	changed := &loghistorypb.Marks{Last: map[string]uint64{}}
	for id, known := range m.byID {
		if known.version > version && (all || known.own) {
			changed.Last[id] = known.last
		}
	}
	return changed, m.version
}

// forget removes the marks that have not changed since a time, unless their instances may connect again.
func (m *marks) forget(before time.Time, exists func(instanceID string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, known := range m.byID {
		if known.changed.Before(before) && !exists(id) {
			delete(m.byID, id)
		}
	}
}

// save writes the marks to a file unless they have not changed since version, and returns the version that the file
// has. It does not wait for the disk: if the file is lost, lines are only sent twice.
func (m *marks) save(path string, version uint64) uint64 {
	if changed, _ := m.since(version, true); changed == nil {
		return version
	}
	all, current := m.since(0, true)
	data, err := proto.Marshal(all)
	if err != nil || os.WriteFile(path+".new", data, 0o600) != nil || os.Rename(path+".new", path) != nil {
		return version
	}
	return current
}

func (m *marks) load(path string) {
	saved := &loghistorypb.Marks{}
	if data, err := os.ReadFile(path); err == nil && proto.Unmarshal(data, saved) == nil {
		m.merge(saved)
	}
}
