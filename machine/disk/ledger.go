package disk

import (
	"time"

	"waypoint/internal/diskspace"
)

// These functions return amounts of free space. The store of volumes may take all but the disk's reserve, so apps are
// paused and resumed within that reserve.
func measureBelow(u diskspace.Usage) uint64  { return 3 * u.Reserve() }
func pruneOldBelow(u diskspace.Usage) uint64 { return 2 * u.Reserve() }
func pruneAllBelow(u diskspace.Usage) uint64 { return u.Reserve() / 2 * 3 }
func resumeFrom(u diskspace.Usage) uint64    { return u.Reserve() / 10 * 9 }
func pauseBelow(u diskspace.Usage) uint64    { return u.Reserve() / 4 * 3 }

// allowance returns how much each source may grow on a disk that is short of space. So an app that writes little keeps
// running, however large it is, when something else has filled the disk.
func allowance(u diskspace.Usage) uint64 {
	const least = 48 << 20
	return max(min(u.Free, pauseBelow(u))/4, least)
}

// otherFiles is the key for all files that belong to no source, such as those of builds.
const otherFiles = "other"

// ledger follows the sizes of sources, by their keys.
type ledger map[string]*account

type account struct {
	size int64
	// growth is what was added since the disk became short of space, or since the writers were last stopped.
	growth uint64
	trend  diskspace.Trend
}

// update takes a measurement, and returns the keys whose writers must be stopped.
func (l ledger) update(now time.Time, usage diskspace.Usage, sources map[string]*source) (exceeded []string) {
	sizes := map[string]int64{otherFiles: int64(usage.Used)}
	for key, s := range sources {
		sizes[key] = s.size
		if s.isIncomplete && l[key] != nil {
			sizes[key] = max(s.size, l[key].size)
		}
		sizes[otherFiles] -= sizes[key]
	}
	for key := range l {
		if _, exists := sizes[key]; !exists {
			delete(l, key)
		}
	}
	for key, size := range sizes {
		if l[key] == nil {
			l[key] = &account{size: size}
		}
		a := l[key]
		a.growth = uint64(max(int64(a.growth)+size-a.size, 0))
		a.size = size
		a.trend.Add(now, uint64(max(size, 0)))
		switch {
		case usage.Free >= pauseBelow(usage):
			a.growth = 0
		case a.growth > allowance(usage):
			a.growth = 0
			exceeded = append(exceeded, key)
		}
	}
	return exceeded
}

// timeLeft returns about when the writers of a source will be stopped, if it grows steadily.
func (l ledger) timeLeft(key string, usage diskspace.Usage) (time.Duration, bool) {
	a := l[key]
	room := usage.Free - min(usage.Free, pauseBelow(usage))
	return a.trend.TimeLeft(room + allowance(usage) - a.growth)
}
