package usage

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/api/usagepb"
	"waypoint/internal/shorten"
)

const (
	// SlowAnswer is the time from which an answer counts for the slow paths. Quicker ones cost their requests nothing.
	SlowAnswer = 250 * time.Millisecond

	maxPaths      = 32  // in one table
	maxPathLength = 120 // bytes
)

// idSegment matches a segment of a path that is a number, a UUID, a hash or a similar ID.
var idSegment = regexp.MustCompile(`^(\d+|[0-9a-fA-F-]{16,}|[0-9A-Z]{26})$`)

// pathCount has the counts of usagepb.Path.
type pathCount struct {
	errors, slow, slowMS uint64
	// rank decides which path makes way for a new one.
	rank uint64
}

// PathTable counts the slow and the failed requests of an app in bounded memory. It uses the algorithm Space-Saving, so a
// path that has more than its share of those requests stays, however many others a scanner tries.
type PathTable map[string]pathCount

func (t PathTable) add(path string, more pathCount) {
	count, isKnown := t[path]
	if !isKnown && len(t) >= maxPaths {
		byRank := func(a, b string) int { return cmp.Compare(t[a].rank, t[b].rank) }
		least := slices.MinFunc(slices.Collect(maps.Keys(t)), byRank)
		count.rank = t[least].rank
		delete(t, least)
	}
	count.errors += more.errors
	count.slow += more.slow
	count.slowMS += more.slowMS
	count.rank += max(more.errors, more.slow)
	t[path] = count
}

// PathCounter collects the paths of an app between two samples. Its zero value is empty, and it is safe for concurrent use.
type PathCounter struct {
	mu    sync.Mutex
	table PathTable
}

// Count counts an answer that has failed, or that began after SlowAnswer or more.
func (c *PathCounter) Count(path string, hasFailed bool, took time.Duration) {
	var count pathCount
	if hasFailed {
		count.errors = 1
	}
	if took >= SlowAnswer {
		count.slow = 1
		count.slowMS = uint64(took.Milliseconds())
	}
	path = withoutIDs(path)

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.table == nil {
		c.table = PathTable{}
	}
	c.table.add(path, count)
}

// Take returns what was counted since the last call.
func (c *PathCounter) Take() PathTable {
	c.mu.Lock()
	defer c.mu.Unlock()
	table := c.table
	c.table = nil
	return table
}

// withoutIDs lets /orders/1 and /orders/2 count as one path. The result keeps nothing of the request in memory.
func withoutIDs(path string) string {
	segments := strings.Split(shorten.Prefix(path, maxPathLength), "/")
	for i, segment := range segments {
		if idSegment.MatchString(segment) {
			segments[i] = ":id"
		}
	}
	return strings.Clone(strings.Join(segments, "/"))
}

// recentPaths has the tables of an app by their hours, in Unix seconds. It has at most two.
type recentPaths map[int64]PathTable

func (r recentPaths) forgetOld(now time.Time) {
	oldest := now.Truncate(time.Hour).Add(-time.Hour).Unix()
	maps.DeleteFunc(r, func(hour int64, _ PathTable) bool { return hour < oldest || hour > now.Unix() })
}

// AddPaths adds paths to the hour of a time. It ignores an app that has had no requests.
func (t *Traffic) AddPaths(now time.Time, app App, table PathTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(table) == 0 || t.apps[app] == nil {
		return
	}
	if t.paths == nil {
		t.paths = map[App]recentPaths{}
	}
	if t.paths[app] == nil {
		t.paths[app] = recentPaths{}
	}

	recent, hour := t.paths[app], now.Truncate(time.Hour).Unix()
	recent.forgetOld(now)
	if recent[hour] == nil {
		recent[hour] = PathTable{}
	}
	for path, count := range table {
		recent[hour].add(path, count)
	}
}

// Paths returns the recent paths of an app. A path may appear once for each hour.
func (t *Traffic) Paths(now time.Time, app App) (list []*usagepb.Path) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.paths[app].forgetOld(now)
	for _, table := range t.paths[app] {
		for path, c := range table {
			list = append(list, &usagepb.Path{Path: path, Errors: c.errors, Slow: c.slow, SlowMs: c.slowMS})
		}
	}
	return list
}
