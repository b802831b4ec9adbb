package harness

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/internal/wait"
)

const (
	signInterval = 50 * time.Millisecond
	signTimeout  = 2 * time.Second
)

// Guest signs examples/guestbook every 50 ms, through one node after the other, and remembers which entries were confirmed.
// It does not wait for one response before the next request, so that a pause is not rounded up to their timeout of 2 s.
type Guest struct {
	host      string
	transport *http.Transport
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu            sync.Mutex
	routes        []route
	turn          int
	confirmed     []Entry // in the order of the confirmations
	failed        int
	err           error
	mark, stopped time.Time
}

// Entry is an entry of the guestbook. It was committed between Sent and Confirmed.
type Entry struct {
	Name            string // differs from those of all other guests
	Sent, Confirmed time.Time
}

// route is the URL service of one run of a node. The Node itself changes when it is started again.
type route struct {
	addr  string
	ended <-chan struct{}
}

// StartGuest signs the guestbook that has a host name through some nodes, until Stop.
func StartGuest(ctx context.Context, host string, nodes ...*Node) *Guest {
	ctx, cancel := context.WithCancel(ctx)
	g := &Guest{host: host, transport: &http.Transport{}, cancel: cancel, mark: time.Now()}
	g.Through(nodes...)
	g.running.Go(func() {
		ticker := time.NewTicker(signInterval)
		defer ticker.Stop()
		prefix := rand.Text()[:6]
		for n := 1; ctx.Err() == nil; n++ {
			g.running.Go(func() {
				entry := Entry{Name: fmt.Sprintf("guest-%s-%d", prefix, n), Sent: time.Now()}
				g.note(ctx, entry, g.sign(ctx, entry.Name))
			})
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	})
	return g
}

// Through replaces the nodes that get the requests. One that ends gets no more, until it runs and is named here again.
func (g *Guest) Through(nodes ...*Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.routes = nil
	for _, n := range nodes {
		g.routes = append(g.routes, route{n.URL, n.Ended()})
	}
}

// Mark begins a new measurement for Result.
func (g *Guest) Mark() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mark, g.failed, g.err = time.Now(), 0, nil
}

// Result returns, since the start or Mark, the longest time without a confirmation, how many requests failed, and the newest
// failure. A pause that had begun at the mark counts in full, and one that has not ended counts until now or Stop.
func (g *Guest) Result() (pause time.Duration, failed int, last error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	previous, end := g.mark, g.stopped
	if end.IsZero() {
		end = time.Now()
	}
	for _, e := range g.confirmed {
		if e.Confirmed.After(g.mark) {
			pause = max(pause, e.Confirmed.Sub(previous))
		}
		previous = e.Confirmed
	}
	return max(pause, end.Sub(previous)), g.failed, g.err
}

// Confirmed returns all entries that were confirmed, in that order.
func (g *Guest) Confirmed() []Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.confirmed)
}

// Await returns when n entries have been confirmed that were sent after the call.
func (g *Guest) Await(ctx context.Context, n int, limit time.Duration) error {
	begin := time.Now()
	return Until(ctx, limit, func() error {
		got := slices.DeleteFunc(g.Confirmed(), func(e Entry) bool { return e.Sent.Before(begin) })
		if len(got) < n {
			_, _, last := g.Result()
			return fmt.Errorf("%d of %d entries were confirmed (last error: %v)", len(got), n, last)
		}
		return nil
	})
}

// Missing returns the confirmed entries that the guestbook does not list, before or after Stop. After an error,
// which means that one node gave no list, call it again.
func (g *Guest) Missing(ctx context.Context) (missing []Entry, err error) {
	confirmed := g.Confirmed() // before the list is made
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(10*time.Second))
	defer cancel()
	list, err := g.request(ctx, http.MethodGet, "/entries", "", http.StatusOK)
	if err != nil {
		return nil, fmt.Errorf("list the entries: %w", err)
	}
	listed := map[string]bool{}
	for line := range strings.Lines(list) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		listed[name] = true
	}
	return slices.DeleteFunc(confirmed, func(e Entry) bool { return listed[e.Name] }), nil
}

// Stop ends the requests and waits for them. It may be called again.
func (g *Guest) Stop() {
	g.cancel()
	g.running.Wait()
	g.transport.CloseIdleConnections()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped.IsZero() {
		g.stopped = time.Now()
	}
}

func (g *Guest) sign(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	_, err := g.request(ctx, http.MethodPost, "/", "name="+name, http.StatusSeeOther)
	return err
}

func (g *Guest) note(ctx context.Context, entry Entry, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case err == nil:
		entry.Confirmed = time.Now()
		g.confirmed = append(g.confirmed, entry)
	case ctx.Err() == nil: // not just stopped by us
		g.failed++
		g.err = err
	}
}

// living returns the address of the next node that runs.
func (g *Guest) living() (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.routes = slices.DeleteFunc(g.routes, func(r route) bool {
		select {
		case <-r.ended:
			return true
		default:
			return false
		}
	})
	if len(g.routes) == 0 {
		return "", errors.New("none of the guest's nodes runs")
	}
	g.turn++
	return g.routes[g.turn%len(g.routes)].addr, nil
}

func (g *Guest) request(ctx context.Context, method, path, form string, want int) (string, error) {
	addr, err := g.living()
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, strings.NewReader(form))
	if err != nil {
		return "", err
	}
	req.Host = g.host
	req.Close = method == http.MethodGet // which may come after Stop
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := g.transport.RoundTrip(req) // a client would follow the redirection
	if err != nil {
		return "", fmt.Errorf("%s: %w", addr, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != want {
		err = fmt.Errorf("%s responded with %s: %s", addr, resp.Status, strings.TrimSpace(string(body)))
	}
	return string(body), err
}
