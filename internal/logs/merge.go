package logs

import (
	"container/heap"
	"time"

	"waypoint/api/logspb"
)

// Merger puts the lines of several instances into one order: by time, then by
// instance and seq. It holds a line back until every open instance has one to
// compare with, but no longer than a set time, and holds no more than a set
// size. An instance's own lines never change their order. The caller passes the
// current time. A Merger is not safe for concurrent use.
type Merger struct {
	hold    time.Duration
	max     int
	size    int
	queues  map[string]*instanceQueue
	heads   queueHeap // the queues that have items, ordered by their oldest item
	waiting int       // how many open queues have no items
	arrived []arrival // in order of time
}

// instanceQueue holds the items of one instance that have not gone out.
type instanceQueue struct {
	instance string
	items    []item
	head     int
	index    int // in heads, -1 when nothing is queued
	last     uint64
	key      int64 // the key of the newest queued item; it never decreases
	added    uint64
	released uint64
	open     bool
	done     bool // nothing will be added: it is forgotten with its last item
}

// item is a line, or a gap, or the end.
type item struct {
	key   int64
	line  *logspb.Line
	gap   *logspb.Gap
	ended bool
}

// arrival records when an instance's items up to added arrived.
type arrival struct {
	at    time.Time
	queue *instanceQueue
	added uint64
}

// NewMerger returns a merger that holds lines back for at most hold and at most
// maxBytes of them.
func NewMerger(hold time.Duration, maxBytes int) *Merger {
	return &Merger{hold: hold, max: maxBytes, queues: map[string]*instanceQueue{}}
}

// Open announces lines of the instance: other instances' lines are held back
// until they can be compared with its own.
func (m *Merger) Open(instance string) {
	s := m.queue(instance)
	if !s.open {
		s.open, s.done = true, false
		if s.index < 0 {
			m.waiting++
		}
	}
}

// Done marks the end of the instance's lines.
func (m *Merger) Done(instance string) {
	s := m.queue(instance)
	if s.open {
		s.open = false
		if s.index < 0 {
			m.waiting--
		}
	}
	s.done = true
	if s.index < 0 {
		delete(m.queues, instance)
	}
}

// Add queues a batch. Lines whose seq is not above the last one queued of that
// instance have been seen and are left out.
func (m *Merger) Add(b *logspb.Batch, now time.Time) {
	s := m.queue(b.GetInstanceId())
	before := s.added
	if b.GetGap() != nil {
		key := s.key
		if len(b.GetLines()) > 0 {
			key = b.GetLines()[0].GetTime()
		}
		m.push(s, item{key: key, gap: b.GetGap()})
	}
	for _, l := range b.GetLines() {
		if l.GetSeq() > s.last {
			s.last = l.GetSeq()
			m.push(s, item{key: l.GetTime(), line: l})
		}
	}
	if b.GetEnded() {
		m.push(s, item{key: s.key, ended: true})
	}
	if s.added > before {
		m.arrived = append(m.arrived, arrival{at: now, queue: s, added: s.added})
	}
}

// Take returns what may go out now, in order, but not much more than maxBytes of
// it. It returns nothing only when nothing more may go out.
func (m *Merger) Take(now time.Time, maxBytes int) []*logspb.Batch {
	var out []*logspb.Batch
	bytes := 0
	for len(m.heads) > 0 && bytes < maxBytes && (m.waiting == 0 || m.size > m.max || m.due(now)) {
		before := m.size
		out = m.pop(out)
		bytes += before - m.size
	}
	return out
}

// Finish marks the end of all input and releases every queued line.
func (m *Merger) Finish() {
	m.max = -1
}

// Next returns when the oldest queued line has been held long enough. It
// returns false when nothing is queued.
func (m *Merger) Next() (time.Time, bool) {
	m.forget()
	if len(m.arrived) == 0 {
		return time.Time{}, false
	}
	return m.arrived[0].at.Add(m.hold), true
}

func (m *Merger) due(now time.Time) bool {
	at, ok := m.Next()
	return ok && !now.Before(at)
}

// forget drops the arrivals whose lines have all been returned.
func (m *Merger) forget() {
	n := 0
	for n < len(m.arrived) && m.arrived[n].queue.released >= m.arrived[n].added {
		n++
	}
	m.arrived = m.arrived[n:]
	if len(m.arrived) == 0 {
		m.arrived = nil
	}
}

func (m *Merger) queue(instance string) *instanceQueue {
	s := m.queues[instance]
	if s == nil {
		s = &instanceQueue{instance: instance, index: -1}
		m.queues[instance] = s
	}
	return s
}

func (m *Merger) push(s *instanceQueue, it item) {
	s.key = max(s.key, it.key)
	it.key = s.key
	s.items = append(s.items, it)
	s.added++
	m.size += Cost(it.line)
	if s.index < 0 {
		heap.Push(&m.heads, s)
		if s.open {
			m.waiting--
		}
	}
}

// pop moves the least item to out.
func (m *Merger) pop(out []*logspb.Batch) []*logspb.Batch {
	s := m.heads[0]
	it := s.items[s.head]
	s.items[s.head] = item{}
	s.head++
	s.released++
	m.size -= Cost(it.line)
	if s.head < len(s.items) {
		s.compact()
		heap.Fix(&m.heads, 0)
	} else {
		s.items, s.head = s.items[:0], 0
		heap.Pop(&m.heads)
		switch {
		case s.open:
			m.waiting++
		case s.done:
			delete(m.queues, s.instance)
		}
	}
	var b *logspb.Batch
	if n := len(out); n > 0 && out[n-1].GetInstanceId() == s.instance && it.gap == nil && !out[n-1].GetEnded() {
		b = out[n-1]
	} else {
		b = &logspb.Batch{InstanceId: s.instance, Gap: it.gap}
		out = append(out, b)
	}
	if it.line != nil {
		b.Lines = append(b.Lines, it.line)
	}
	b.Ended = b.Ended || it.ended
	return out
}

// compact moves the queue down when most of it has gone out.
func (s *instanceQueue) compact() {
	if s.head >= 64 && s.head*2 >= len(s.items) {
		n := copy(s.items, s.items[s.head:])
		clear(s.items[n:])
		s.items, s.head = s.items[:n], 0
	}
}

// queueHeap orders queues by their oldest queued item.
type queueHeap []*instanceQueue

func (h queueHeap) Len() int { return len(h) }

func (h queueHeap) Less(i, j int) bool {
	a, b := h[i].items[h[i].head].key, h[j].items[h[j].head].key
	if a != b {
		return a < b
	}
	return h[i].instance < h[j].instance
}

func (h queueHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *queueHeap) Push(x any) {
	s := x.(*instanceQueue)
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *queueHeap) Pop() any {
	old := *h
	s := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	s.index = -1
	return s
}
