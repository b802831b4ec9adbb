//go:build hosts

package hosts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/internal/clock"
	"waypoint/internal/task"
	"waypoint/test/harness"
)

const (
	// crowdPace is the time between two requests to each site at each address.
	crowdPace = 700 * time.Millisecond
	// tolerable is how long an answer may take before it counts as part of an outage.
	tolerable = 3 * time.Second
)

// crowd visits sites at all addresses that DNS lists. No request waits for an earlier one, as with many visitors.
type crowd struct {
	mu     sync.Mutex
	listed []string
	visits map[string]*visits // by project
}

// visits is what the visitors of one site have seen.
type visits struct {
	failed    int
	lastBadAt time.Time // when the last request has failed, or has become too slow
	lastBad   string
	pending   map[*time.Time]bool // when the open requests were sent
}

// startCrowd returns a crowd, and the function that waits for its last answers. Each site gets its requests at so many
// addresses at a time, which take turns.
func startCrowd(l *Lab, sites []*site, atOnce int) (c *crowd, stop func()) {
	c = &crowd{visits: map[string]*visits{}}
	for _, s := range sites {
		c.visits[s.project] = &visits{pending: map[*time.Time]bool{}}
	}

	ctx, cancel := context.WithCancel(l.t.Context())
	var running task.WaitGroup
	running.Go(func() { c.followDNS(ctx, l) })
	running.Go(func() {
		for turn := 0; task.Sleep(ctx, crowdPace) == nil; turn++ {
			addrs := slices.Sorted(slices.Values(c.addresses()))
			for i, s := range sites {
				for offset := range min(atOnce, len(addrs)) {
					running.Go(func() { c.visit(l, s, addrs[(turn+i+offset)%len(addrs)]) })
				}
			}
		}
	})

	return c, func() {
		cancel()
		running.Wait()
	}
}

// followDNS keeps the last addresses while the resolver gives none, as a browser does.
func (c *crowd) followDNS(ctx context.Context, l *Lab) {
	for task.Sleep(ctx, crowdPace/2) == nil {
		if addrs, err := DialFunc(l.Dial).lookUp(ctx, "notes."+Domain); err == nil {
			c.mu.Lock()
			c.listed = addrs
			c.mu.Unlock()
		}
	}
}

func (c *crowd) addresses() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed
}

func (c *crowd) visit(l *Lab, s *site, addr string) {
	v, sent := c.visits[s.project], time.Now()
	c.mu.Lock()
	v.pending[&sent] = true
	c.mu.Unlock()

	err := s.write(l.t.Context(), s.dial.clientOf(addr))

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(v.pending, &sent)
	took := time.Since(sent)
	what := fmt.Sprintf("an answer after %.1f s at %s", took.Seconds(), addr)
	if err != nil {
		v.failed++
		what = addr + ": " + err.Error()
	}

	// A request that hangs until its timeout says nothing about the ones after it. One that was held shows that the site
	// was away for at least as long as is tolerable.
	badAt := sent.Add(min(took, crowdPace))
	if err == nil {
		badAt = sent.Add(tolerable)
	}
	if (err != nil || took > tolerable) && badAt.After(v.lastBadAt) {
		v.lastBadAt, v.lastBad = badAt, what
	}
}

// outage returns when the last request to a site has failed or become too slow, from a time on, and logs that.
func (c *crowd) outage(l *Lab, s *site, began time.Time) (length time.Duration, failed int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	v := c.visits[s.project]
	end := v.lastBadAt
	for sent := range v.pending {
		if time.Since(*sent) > tolerable {
			end = clock.Later(end, sent.Add(crowdPace))
		}
	}

	length = max(end.Sub(began), 0)
	l.t.Logf("%s: the outage has ended after %.1f s, with %.200s", s.project, length.Seconds(), v.lastBad)
	return length, v.failed
}

// awaitCalm returns when the outage is over, or has lasted for too long.
func (c *crowd) awaitCalm(l *Lab, began time.Time) {
	_ = harness.Until(l.t.Context(), longestFault, func() error { // The table shows an outage that has not ended.
		if time.Since(began) < shortestFault || c.calmFor(began) < calmTime {
			return errors.New("the outage may not be over")
		}
		return nil
	})
}

// calmFor returns for how long all requests have been answered in time.
func (c *crowd) calmFor(since time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()

	calm := time.Since(since)
	for _, v := range c.visits {
		calm = min(calm, time.Since(v.lastBadAt))
		for sent := range v.pending {
			if time.Since(*sent) > tolerable {
				calm = min(calm, time.Since(sent.Add(tolerable)))
			}
		}
	}
	return calm
}

// page is an app that stores nothing, at a URL. A request that it answers counts as a write.
type page string

func (p page) Write(ctx context.Context, client *http.Client, _ string) error {
	_, err := get(ctx, client, string(p))
	return err
}

func (page) Missing(context.Context, *http.Client, []string) ([]string, error) { return nil, nil }

// deployStateless deploys a new version of the app without data.
func deployStateless(l *Lab) error {
	compose := strings.Replace(statelessCompose, "here", rand.Text(), 1)
	_, err := Output(upCommand(l, "stateless", map[string]string{"compose.yaml": compose}, "-timeout=90s"))
	return err
}
