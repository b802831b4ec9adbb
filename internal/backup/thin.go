package backup

import (
	"slices"
	"time"

	"waypoint/api/checkpointpb"
)

const (
	// Keep is how long the checkpoints of a workspace are kept, unless its databases or backup blocks keep less.
	Keep = 8 * week

	keepNewest = 10       // so many checkpoints stay, however close they are to each other
	keepHourly = day      // for so long, one checkpoint of each hour stays
	keepDaily  = 2 * week // likewise for each day; after that, one of each week stays
	week       = 7 * day
)

// Thin returns the checkpoints that are to be deleted. Saved has those of one workspace, oldest first. Ages count from
// the newest one, so nothing expires while backups fail. Named has the IDs that the newest manifest restores.
//
// These always stay: the named checkpoint and all newer ones, which the next manifest may name; all of another folder,
// or of a workspace that was destroyed since; and the last one with each app, volume and database.
//
// Partial checkpoints thin out in the same way, although no manifest names them. They never displace a whole one.
//
// The state machine calls Thin, so other rules need a new version of the node protocol.
func Thin(saved []*checkpointpb.Checkpoint, named []string, keep time.Duration) (surplus []*checkpointpb.Checkpoint) {
	whole := slices.DeleteFunc(slices.Clone(saved), func(c *checkpointpb.Checkpoint) bool {
		return c.GetPartial() && c.GetSettings() == nil // The settings mark the end of a destroyed workspace.
	})
	restorable := slices.IndexFunc(whole, func(c *checkpointpb.Checkpoint) bool { return slices.Contains(named, c.GetId()) })
	surplus = thinBefore(whole, restorable, keep)
	for _, c := range thinBefore(saved, len(saved)-1, keep) {
		if c.GetPartial() {
			surplus = append(surplus, c)
		}
	}
	return surplus
}

// thinBefore returns the surplus among the checkpoints before an index.
func thinBefore(saved []*checkpointpb.Checkpoint, end int, keep time.Duration) (surplus []*checkpointpb.Checkpoint) {
	if end < 0 {
		return nil
	}
	newest := saved[len(saved)-1]
	hasNewer := map[string]bool{} // by the keys of partsOf
	for i, c := range slices.Backward(saved) {
		wasDestroyed := c.GetSettings() != nil || c.GetProjectGeneration() != newest.GetProjectGeneration()
		if wasDestroyed || c.GetFolder() != newest.GetFolder() {
			break
		}
		isLastWithPart := false
		for _, part := range partsOf(c) {
			isLastWithPart = isLastWithPart || !hasNewer[part]
			hasNewer[part] = true
		}
		if i >= end || isLastWithPart {
			continue
		}
		at := c.GetTakenAt().AsTime()
		age := newest.GetTakenAt().AsTime().Sub(at)
		period := periodAt(age)
		isLastOfPeriod := saved[i+1].GetTakenAt().AsTime().Truncate(period).After(at)
		isRecent := i >= len(saved)-keepNewest
		if age > keep || (!isLastOfPeriod && !isRecent) {
			surplus = append(surplus, c)
		}
	}
	return surplus
}

// periodAt returns the period of which one checkpoint of an age stays.
func periodAt(age time.Duration) time.Duration {
	switch {
	case age <= keepHourly:
		return time.Hour
	case age <= keepDaily:
		return day
	}
	return week
}

// partsOf returns a key for each app and each repository of a checkpoint.
func partsOf(c *checkpointpb.Checkpoint) (keys []string) {
	for _, app := range c.GetApps() {
		keys = append(keys, app.GetName())
	}
	for _, store := range c.Stores() {
		keys = append(keys, store.Location())
	}
	return keys
}
