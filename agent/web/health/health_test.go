package health_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/agent/web/health"
)

// node is ready unless a field says otherwise.
type node struct {
	leaving, unlisted, leaderless bool
	barrier                       func(context.Context) error
	barriers                      atomic.Int32
}

func (n *node) InService() bool { return !n.leaving }
func (n *node) IsMember() bool  { return !n.unlisted }
func (n *node) HasLeader() bool { return !n.leaderless }

func (n *node) ReadBarrier(ctx context.Context) error {
	n.barriers.Add(1)
	if n.barrier == nil {
		return nil
	}
	return n.barrier(ctx)
}

func get(h http.Handler, target string) (status int, text string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
	return w.Code, w.Body.String()
}

func TestReadyNodePassesEachCheck(t *testing.T) {
	ready := health.Ready(&node{})
	if status, text := get(ready, "/readyz"); status != http.StatusOK || text != "ok\n" {
		t.Errorf("%d %q", status, text)
	}
	want := "[+]in-service ok\n[+]member ok\n[+]leader ok\n[+]caught-up ok\nreadyz check passed\n"
	if status, text := get(ready, "/readyz?verbose"); status != http.StatusOK || text != want {
		t.Errorf("verbose: %d %q", status, text)
	}
}

func TestFailedCheckIsNamedWithItsReason(t *testing.T) {
	lagging := func(context.Context) error { return errors.New("entry 12 of 10.0.0.1 is missing") }
	for _, c := range []struct {
		name string
		node *node
		want string
	}{
		{"leaving", &node{leaving: true}, "[-]in-service failed: the node is leaving the cluster or is drained\n[+]member ok\n[+]leader ok\n[+]caught-up ok\n"},
		{"not a member", &node{unlisted: true}, "[+]in-service ok\n[-]member failed: the cluster does not list this node, or not yet\n[+]leader ok\n[+]caught-up ok\n"},
		{"no leader", &node{leaderless: true}, "[+]in-service ok\n[+]member ok\n[-]leader failed: no leader is known\n[-]caught-up failed: the node may lack recent changes\n"},
		{"lagging", &node{barrier: lagging}, "[+]in-service ok\n[+]member ok\n[+]leader ok\n[-]caught-up failed: the node may lack recent changes\n"},
	} {
		if status, text := get(health.Ready(c.node), "/readyz"); status != http.StatusServiceUnavailable || text != c.want+"readyz check failed\n" {
			t.Errorf("%s: %d %q", c.name, status, text)
		}
	}
}

func TestManyProbesShareOneReadBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{barrier: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
		ready := health.Ready(n)
		begun := time.Now()
		var asking sync.WaitGroup
		for range 100 {
			asking.Go(func() {
				if status, _ := get(ready, "/readyz"); status != http.StatusServiceUnavailable {
					t.Errorf("status %d without an answer from the leader", status)
				}
			})
		}
		asking.Wait()
		if took := time.Since(begun); took >= time.Second || n.barriers.Load() != 1 {
			t.Errorf("100 probes took %s and %d read barriers", took, n.barriers.Load())
		}
		n.barrier = nil
		<-time.After(time.Second) // of the bubble's time
		if status, _ := get(ready, "/readyz"); status != http.StatusOK || n.barriers.Load() != 2 {
			t.Errorf("a second later: status %d, %d read barriers", status, n.barriers.Load())
		}
	})
}

func TestClientThatLeavesDoesNotSpoilTheResult(t *testing.T) {
	leave := func() {}
	ready := health.Ready(&node{barrier: func(ctx context.Context) error { leave(); return ctx.Err() }})
	ctx, cancel := context.WithCancel(t.Context())
	leave = cancel
	ready.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil))
	if status, text := get(ready, "/readyz"); status != http.StatusOK {
		t.Errorf("%d %q", status, text)
	}
}
