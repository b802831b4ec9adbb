package backup

import "time"

// This file says how long the machines keep backups. The state machine decides by it.

const (
	// KeepScheduled is how long the machines keep a scheduled backup.
	KeepScheduled = day
	// KeepRequested is how long the machines keep a backup that a user has asked for, or that a restore has made.
	KeepRequested = week

	// Of those, the newest keptRequests stay, and further ones that begin a series, while there are fewer than maxRequests.
	keptRequests, maxRequests = 5, 8
	// seriesGap is the time without a restore after which the next one begins a new series.
	seriesGap = time.Hour
)

// StillRequested reports for each backup that users or their restores have made whether it stays. The times begin with
// the newest. Somebody who tries one backup after another keeps the state from before the first try.
//
// The deleted backups of a long series leave gaps, so each of its hours looks like a new series. That is why the oldest
// backup of the last day stays in any case.
func StillRequested(times []time.Time, now time.Time) []bool {
	stays := make([]bool, len(times))
	count := 0
	for i, at := range times {
		isOldest := i == len(times)-1
		beginsSeries := isOldest || at.Sub(times[i+1]) > seriesGap
		beginsDay := now.Sub(at) <= day && (isOldest || now.Sub(times[i+1]) > day)
		hasRoom := i < keptRequests || beginsDay || (beginsSeries && count < maxRequests)
		if hasRoom && now.Sub(at) <= KeepRequested {
			stays[i] = true
			count++
		}
	}
	return stays
}
