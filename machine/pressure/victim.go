package pressure

import (
	"cmp"
	"slices"
	"time"

	"waypoint/internal/rank"
)

const (
	// Growth is recent for one to two times growthWindow.
	growthWindow = 30 * time.Second
	// warmUp is how long a container may take to reach its normal size.
	warmUp = 5 * time.Minute
)

// candidate is a workload that could be killed. Its figures are bytes.
type candidate struct {
	workload *workload
	class    rank.Class
	size     uint64
	growth   uint64 // recently
	drift    uint64 // the growth since the warm-up, which shows a slow leak
}

// blame weighs a candidate's part in a shortage. Memory counts less the longer the machine has lived with it.
func (c candidate) blame() uint64 { return c.growth + c.drift/4 + c.size/16 }

// chooseVictim returns the candidate to kill. The suspects are those with at least half of the highest blame, and the
// builds and previews that are large enough to make up for that. Among them the class decides, and then the blame.
// There is no victim if the rest of the machine has more blame than any candidate.
func chooseVictim(candidates []candidate, rest candidate) (victim candidate, found bool) {
	var highest uint64
	for _, c := range candidates {
		highest = max(highest, c.blame())
	}
	if highest <= rest.blame() {
		return candidate{}, false
	}
	isBystander := func(c candidate) bool {
		isExpendable := c.class == rank.Build || c.class == rank.Preview
		makesRoom := isExpendable && c.size >= highest
		return c.blame() < highest/2 && !makesRoom
	}
	suspects := slices.DeleteFunc(slices.Clone(candidates), isBystander)
	return slices.MaxFunc(suspects, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.class.OOMScoreAdj(), b.class.OOMScoreAdj()), cmp.Compare(a.blame(), b.blame()))
	}), true
}

// history summarizes the sizes that something has had.
type history struct {
	firstAt, windowAt time.Time
	size              uint64
	// low is the smallest size in the window that began at windowAt, and lowBefore in the window before.
	low, lowBefore uint64
	// normal is the size at the end of the warm-up.
	normal uint64
}

func (h *history) add(now time.Time, size uint64) {
	if h.firstAt.IsZero() {
		*h = history{firstAt: now, windowAt: now, low: size, lowBefore: size}
	}
	if now.Sub(h.windowAt) >= growthWindow {
		h.windowAt = now
		h.lowBefore = h.low
		h.low = size
	}
	if now.Sub(h.firstAt) < warmUp {
		h.normal = size
	}
	h.size = size
	h.low = min(h.low, size)
}

func (h *history) candidate() candidate {
	return candidate{size: h.size, growth: excess(h.size, min(h.low, h.lowBefore)), drift: excess(h.size, h.normal)}
}
