package output

import (
	"fmt"
	"io"
	"sync"
	"time"

	"waypoint/internal/amount"
)

// Meter shows how many bytes have been written to it: in one line that changes on a terminal, and otherwise in a new
// line every ten seconds.
type Meter struct {
	w          io.Writer
	onTerminal bool
	now        func() time.Time

	mu           sync.Mutex
	total, shown uint64
	shownAt      time.Time
}

// NewMeter returns a meter that prints to w.
func NewMeter(w io.Writer, onTerminal bool, now func() time.Time) *Meter {
	return &Meter{w: w, onTerminal: onTerminal, now: now, shownAt: now()}
}

// Write counts bytes.
func (m *Meter) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total += uint64(len(p))
	interval, end := 10*time.Second, "\n"
	if m.onTerminal {
		interval, end = time.Second/2, "\x1b[K\r"
	}
	if passed := m.now().Sub(m.shownAt); passed >= interval {
		rate := float64(m.total-m.shown) / passed.Seconds()
		fmt.Fprintf(m.w, "%s so far, at %s/s%s", amount.Bytes(m.total), amount.Bytes(uint64(rate)), end)
		m.shown, m.shownAt = m.total, m.now()
	}
	return len(p), nil
}

// Total returns the number of bytes so far.
func (m *Meter) Total() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.total
}

// Clear removes the meter's line from a terminal.
func (m *Meter) Clear() { _, _ = m.Notes().Write(nil) }

// Notes returns a writer for lines that appear in the meter's place.
func (m *Meter) Notes() io.Writer { return meterNotes{m} }

type meterNotes struct{ *Meter }

func (m meterNotes) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.onTerminal && m.shown > 0 {
		fmt.Fprint(m.w, "\x1b[K")
	}
	return m.w.Write(p)
}
