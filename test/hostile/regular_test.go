package hostile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/projectpb"
	"waypoint/internal/wait"
	"waypoint/test/harness"
)

// regularProject is the project whose variables regular clients use.
const regularProject = "regular"

// regularClients write and read through each node, and deploy, all the time.
type regularClients struct {
	n    *nodes
	stop context.CancelFunc
	all  sync.WaitGroup

	mu       sync.Mutex
	since    machine // at the last check
	calls    int
	slowest  time.Duration
	memory   uint64
	failures []string
}

// watch starts the regular clients.
func (n *nodes) watch() *regularClients {
	n.t.Helper()
	// Not for the whole cluster: each instance would get each change.
	if _, err := projectpb.NewProjectServiceClient(n.api.Conn()).ApplyProject(n.t.Context(), &projectpb.ApplyProjectRequest{Name: regularProject}); err != nil {
		n.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(n.t.Context())
	h := &regularClients{n: n, stop: stop, since: n.machine()}
	for i, addr := range n.Addrs {
		api := configpb.NewConfigClient(n.dial(addr).Conn())
		h.all.Go(func() { h.work(ctx, api, "REGULAR_"+string(rune('A'+i))) })
	}
	h.all.Go(func() { h.deploy(ctx) })
	h.all.Go(func() {
		for ctx.Err() == nil {
			h.noteMemory()
			harness.Pause(ctx, time.Second)
		}
	})
	return h
}

func (h *regularClients) noteMemory() {
	held := h.n.usage().Memory
	h.mu.Lock()
	defer h.mu.Unlock()
	h.memory = max(h.memory, held)
}

func (h *regularClients) work(ctx context.Context, api configpb.ConfigClient, name string) {
	scope := &configpb.Scope{Project: regularProject}
	for ctx.Err() == nil {
		value := time.Now().String()
		h.call(ctx, "write "+name, func(ctx context.Context) error {
			_, err := api.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{{Scope: scope, Name: name, Value: value}}})
			return err
		})
		h.call(ctx, "read "+name, func(ctx context.Context) error {
			_, err := api.Get(ctx, &configpb.GetRequest{Scope: scope})
			return err
		})
		harness.Pause(ctx, 200*time.Millisecond)
	}
}

// deploy records one deployment after the other.
func (h *regularClients) deploy(ctx context.Context) {
	ref := &apppb.Ref{Project: regularProject, App: "web", Workspace: "default"}
	for ctx.Err() == nil {
		h.steps(ctx, "deploy", 5, func(ctx context.Context) error {
			_, err := harness.RecordDeployment(ctx, h.n.api.Conn(), ref)
			return err
		})
		harness.Pause(ctx, time.Second)
	}
}

func (h *regularClients) call(ctx context.Context, what string, call func(context.Context) error) {
	h.steps(ctx, what, 1, call)
}

// steps makes some calls, one after the other.
func (h *regularClients) steps(ctx context.Context, what string, steps int, call func(context.Context) error) {
	if ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(patience))
	defer cancel()
	begin := time.Now()
	err := call(ctx)
	took := time.Since(begin) / time.Duration(steps)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls += steps
	h.slowest = max(h.slowest, took)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		h.failures = append(h.failures, fmt.Sprintf("%s failed after %s: %v", what, took, err))
	}
}

// check reports failed and slow calls since the last check.
func (h *regularClients) check(t *testing.T) {
	t.Helper()
	h.mu.Lock()
	enough := h.calls + 4*nodeCount // each client begins a call after this
	h.mu.Unlock()
	wait.For(t, 2*patience, "the calls of regular clients", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.calls >= enough
	})
	h.noteMemory() // while the hostile connections are open
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.n.machine()
	share := now.share(h.since)
	limit := time.Duration(float64(callLimit) / share)
	t.Logf("%d regular calls, the slowest took %s; the nodes held at most %d MiB; we had %.0f %% of the machine",
		h.calls, h.slowest.Round(time.Millisecond), h.memory>>20, 100*share)
	if h.slowest > limit {
		t.Errorf("a call took %s, the limit is %s", h.slowest, limit)
	}
	for _, failure := range h.failures {
		t.Error(failure)
	}
	if h.memory > memoryLimit {
		t.Errorf("the nodes held %d MiB, the limit is %d", h.memory>>20, memoryLimit>>20)
	}
	h.since, h.calls, h.slowest, h.memory, h.failures = now, 0, 0, 0, nil
}

// machine is how much processor time there was so far, in ticks.
type machine struct {
	all, idle, ours uint64
}

func (n *nodes) machine() machine {
	var m machine
	stat, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(stat), "\n")
	for i, field := range strings.Fields(line) {
		ticks, _ := strconv.ParseUint(field, 10, 64)
		if i >= 1 && i <= 8 { // what guests take is counted twice
			m.all += ticks
		}
		if i == 4 || i == 5 {
			m.idle += ticks
		}
	}
	for _, pid := range []int{os.Getpid(), n.pid} {
		used, _ := harness.UsageOf(pid)
		m.ours += uint64(used.CPU / harness.Tick)
	}
	return m
}

// share is the part of the machine that others left to us since before: a limit
// in time means little where others use the processors.
func (m machine) share(before machine) float64 {
	all := float64(m.all - before.all)
	if all <= 0 {
		return 1
	}
	left := float64(m.ours-before.ours) + float64(m.idle-before.idle)
	return min(max(left/all, 0.05), 1)
}
