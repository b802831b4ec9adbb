package machine

import (
	"strconv"
	"strings"
)

// cpuTimes is how long all CPUs together have been busy and idle since the boot, in ticks.
type cpuTimes struct{ busy, idle uint64 }

// parseCPUTimes reads the text of /proc/stat, which proc_stat(5) describes. It returns zeros for any other text.
func parseCPUTimes(stat string) (times cpuTimes) {
	// The columns from guest on are left out, because the first two columns include them.
	const idle, iowait, guest = 3, 4, 8
	columns := strings.Fields(value(stat, "cpu "))
	for i, column := range columns[:min(len(columns), guest)] {
		ticks, err := strconv.ParseUint(column, 10, 48)
		switch {
		case err != nil:
			return cpuTimes{}
		case i == idle || i == iowait:
			times.idle += ticks
		default:
			times.busy += ticks
		}
	}
	return times
}

// percentSince returns how busy the CPUs have been since an earlier reading, or nil if the readings do not show that.
func (t cpuTimes) percentSince(before cpuTimes) *uint32 {
	if t == before || t.busy < before.busy || t.idle < before.idle {
		return nil
	}
	busy := t.busy - before.busy
	percent := uint32(100 * busy / (busy + t.idle - before.idle))
	return &percent
}
