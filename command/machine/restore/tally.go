package restore

import (
	"fmt"
	"sync"
	"time"

	"waypoint/api/bucketpb"
	"waypoint/internal/amount"
)

// siteCost is what the start of a site's apps counts as in an estimate, in bytes of data.
const siteCost = 200 << 20

// tally counts the sites that are done. It is safe for concurrent use.
type tally struct {
	began time.Time

	mu         sync.Mutex
	sites      int // that are left
	left, done uint64
}

func newTally(sites []*bucketpb.Site) *tally {
	t := &tally{began: time.Now(), sites: len(sites)}
	for _, site := range sites {
		t.left += site.GetBytes() + siteCost
	}
	return t
}

// add counts a site, and returns a text such as " (3 sites and about 5m left)", or "".
func (t *tally) add(site *bucketpb.Site, outcome *Site) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sites--
	t.left -= site.GetBytes() + siteCost
	if t.sites == 0 || outcome.State != Restored || outcome.JobID == "" { // Such a site says nothing about the speed.
		return ""
	}
	t.done += site.GetBytes() + siteCost
	estimate := time.Duration(float64(time.Since(t.began)) * float64(t.left) / float64(t.done))
	return fmt.Sprintf(" (%s and about %s left)", amount.Count(t.sites, "site"), amount.Span(max(estimate, time.Second)))
}
