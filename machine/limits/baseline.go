package limits

import (
	"time"

	"waypoint/internal/slice"
	"waypoint/machine/pressure"
)

// holdTime is how long containers must hold memory for it to count as their need, and not as a leak.
const holdTime = 10 * time.Minute

// baseline is the memory in bytes that containers used before they had a common limit.
type baseline struct {
	// Total and Largest are for this machine's containers.
	Total, Largest uint64
	// Elsewhere is for the largest container of any machine that fits this one. A drain may move it here.
	Elsewhere uint64
}

func (b *baseline) raise(usage pressure.Usage) {
	b.Total = max(b.Total, usage.Total)
	b.Largest = max(b.Largest, usage.Largest)
}

// expect takes the sizes of the largest containers of all machines. This machine has total bytes.
func (b *baseline) expect(sizes []uint64, total uint64) {
	b.Elsewhere = 0
	for _, size := range sizes {
		if size < total {
			b.Elsewhere = max(b.Elsewhere, size)
		}
	}
}

// limit returns the common limit on a machine with total bytes. The reserve shrinks if the baseline needs that.
func (b *baseline) limit(total uint64) uint64 {
	needed := max(b.Total, b.Elsewhere) + 2*pressure.Margin(total)
	return min(max(total-slice.Reserve(total), needed), total)
}

// window finds the usage that has lasted for holdTime.
type window struct {
	start time.Time
	low   pressure.Usage
}

// add takes a measurement. It returns the lowest usage of a window that has just ended, and otherwise zeros. The first
// measurement counts at once, because a reboot may follow an upgrade immediately.
func (w *window) add(now time.Time, usage pressure.Usage) (held pressure.Usage) {
	if w.start.IsZero() {
		w.low = usage
	}
	w.low.Total = min(w.low.Total, usage.Total)
	w.low.Largest = min(w.low.Largest, usage.Largest)
	if now.Sub(w.start) >= holdTime {
		held = w.low
		*w = window{start: now, low: usage}
	}
	return held
}
