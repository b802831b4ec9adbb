package roundlog

import (
	"crypto/rand"
	"fmt"
)

// batch has the records of the members of a batch, until the last member has appended or left.
type batch struct {
	frame     // guarded by Log.mu until no member is undecided
	undecided int
}

// Member is a caller that may append one record. It is not safe for concurrent use.
type Member struct {
	log       *Log
	id        string
	batch     *batch
	isDecided bool
}

// Join returns a member of the batch with an ID. The records of all members that have joined before the first of them
// appends go into one append, which a power cut keeps whole or not at all. With an empty ID, the member is alone. The
// caller must call Append or Leave, since the other members wait for that.
func (l *Log) Join(id string) *Member {
	if id == "" {
		id = rand.Text()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.batches[id]
	if b == nil {
		b = &batch{frame: frame{done: make(chan struct{})}}
		l.batches[id] = b
	}
	b.undecided++
	return &Member{log: l, id: id, batch: b}
}

// Append returns when a record and its stream are durable. After an error, Open may find the record all the same.
func (m *Member) Append(r Record, stream []byte) (*Entry, error) {
	e := &Entry{Record: r}
	m.log.mu.Lock()
	m.batch.entries = append(m.batch.entries, e)
	m.batch.streams = append(m.batch.streams, stream)
	m.log.mu.Unlock()
	m.Leave()
	<-m.batch.done
	if m.batch.err != nil {
		return nil, fmt.Errorf("append to the log: %w", m.batch.err)
	}
	return e, nil
}

// Leave says that the member appends nothing, or nothing more. It may be called again.
func (m *Member) Leave() {
	if m.isDecided {
		return
	}
	m.isDecided = true
	l, b := m.log, m.batch
	l.mu.Lock()
	b.undecided--
	isLast := b.undecided == 0
	if isLast {
		delete(l.batches, m.id)
	}
	l.mu.Unlock()
	if isLast && len(b.entries) > 0 {
		b.err = l.commit(b)
		close(b.done)
	}
}

// commit makes a batch durable. All batches that arrive during one flush share the next, which the first of them makes.
func (l *Log) commit(b *batch) error {
	l.mu.Lock()
	isFirst := l.queued == nil
	if isFirst {
		l.queued = &frame{done: make(chan struct{})}
	}
	f := l.queued
	f.entries = append(f.entries, b.entries...)
	f.streams = append(f.streams, b.streams...)
	l.mu.Unlock()
	if isFirst {
		l.writing.Lock()
		l.mu.Lock()
		l.queued = nil
		l.mu.Unlock()
		f.err = l.write(f)
		l.writing.Unlock()
		close(f.done)
	}
	<-f.done
	return f.err
}
