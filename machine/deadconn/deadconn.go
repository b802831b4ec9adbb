// Package deadconn aborts TCP connections whose other end is gone, in chosen network namespaces. A machine that loses
// power closes no connection. Linux then retransmits for a quarter of an hour, and never ends an idle connection, so an
// app without timeouts hangs although its database runs again elsewhere.
//
// Each connection is judged only by whether its own packets are answered, and an idle one gets keepalives so that it
// has packets. Addresses prove nothing: the swarm gives those of a lost machine to new containers, and a virtual
// address leads to several machines. A kernel also answers for an app that is slow or paused.
//
// The package must not know machines, the cluster or Docker.
//
// A failure of the network can end connections if it lasts for more than 12 seconds, or 2 right after a failover.
// Turning on keepalives takes a duplicate of the app's socket, and so does an abort without CONFIG_INET_DIAG_DESTROY. That
// needs Linux 5.6, CAP_SYS_PTRACE, and a kernel.yama.ptrace_scope below 3.
package deadconn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/logonce"
	"waypoint/internal/task"
)

// Namespace is a network namespace, with the connections in it that are checked. All others are left alone.
type Namespace struct {
	// Name names the owner of the connections in the log, such as a container.
	Name string
	// Path is a file that refers to the namespace.
	Path string
	// Subnets have the remote addresses whose connections are checked.
	Subnets []netip.Prefix
	// Ports are the remote ports whose connections are checked, at any address.
	Ports []uint16
}

// covers reports whether a socket's connection is checked.
func (n Namespace) covers(s socket) bool {
	// The connections of visitors stay inside the container: see loopback.DialAsStranger. No machine can be lost there,
	// and a keepalive would stall a connection that Apache has not accepted yet.
	hasVisitor := func(subnet netip.Prefix) bool {
		visitor := subnet.Masked().Addr()
		return !subnet.IsSingleIP() && (s.local == visitor || s.remote == visitor)
	}
	if s.local.IsLoopback() || s.local == s.remote || slices.ContainsFunc(n.Subnets, hasVisitor) {
		return false
	}

	hasRemote := func(subnet netip.Prefix) bool { return subnet.Contains(s.remote) }
	port := binary.BigEndian.Uint16(s.id.RemotePort[:])
	return slices.ContainsFunc(n.Subnets, hasRemote) || slices.Contains(n.Ports, port)
}

// Timing says how often connections are checked, and when they are dead.
type Timing struct {
	// Interval is the pause between two checks, and Span is how long they go on after an alert.
	Interval, Span time.Duration
	// Silence is how long the packets of a connection may go unanswered, and Connect is the same for its handshake.
	Silence, Connect time.Duration
	// Idle is the time without a packet after which a connection gets a keepalive, and Probe is the time after which
	// that is repeated. Both are whole seconds.
	Idle, Probe time.Duration
	// Hurried takes the place of Silence and Connect for HurrySpan after a call of Hurry.
	Hurried, HurrySpan time.Duration
}

// DefaultTiming returns a timing with which dead connections end soon after a takeover.
func DefaultTiming() Timing {
	return Timing{
		Interval: 2 * time.Second,
		Span:     5 * time.Minute,
		Silence:  15 * time.Second,
		Connect:  7 * time.Second,
		Idle:     5 * time.Second,
		Probe:    2 * time.Second,

		Hurried:   2 * time.Second,
		HurrySpan: 20 * time.Second,
	}
}

// Config is what a Reaper needs.
type Config struct {
	// Namespaces returns the namespaces to check. With an error, it returns those that it knows.
	Namespaces func(context.Context) ([]Namespace, error)
	Timing     Timing
	Logger     hclog.Logger
}

// Reaper aborts dead connections. It needs CAP_NET_ADMIN, CAP_SYS_ADMIN and CAP_SYS_PTRACE.
type Reaper struct {
	cfg      Config
	alerts   chan struct{}
	failures logonce.Filter
	hurried  atomic.Pointer[time.Time] // when Hurry was last called; nil before that
	// destroy is replaced by tests that stand in for another kernel.
	destroy func(path string, s socket) error
}

// New returns a reaper.
func New(cfg Config) *Reaper {
	return &Reaper{cfg: cfg, alerts: make(chan struct{}, 1), destroy: destroy}
}

// Alert says that connections may have died. A false alert aborts nothing. Alert does not block.
func (r *Reaper) Alert() {
	task.Wake(r.alerts)
}

// Hurry is Alert for the case that some connections are known to be dead, and that their apps could connect elsewhere at
// once. It does not block.
func (r *Reaper) Hurry() {
	r.hurried.Store(new(time.Now()))
	r.Alert()
}

func (r *Reaper) isHurried(now time.Time) bool {
	since := r.hurried.Load()
	return since != nil && now.Sub(*since) < r.cfg.Timing.HurrySpan
}

// Run checks the connections for a while after each alert, until ctx ends. It rests in between, because the kernel
// walks through the connections of the whole machine to list those of one namespace. Failures are only logged.
func (r *Reaper) Run(ctx context.Context) error {
	for {
		select {
		case <-r.alerts:
			r.watch(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watch checks the connections until the span after the last alert has passed.
func (r *Reaper) watch(ctx context.Context) {
	r.failures.Reset()
	var known map[string]records
	for alertAt := time.Now(); time.Since(alertAt) < r.cfg.Timing.Span; {
		known = r.checkAll(ctx, known)
		if task.Sleep(ctx, r.cfg.Timing.Interval) != nil {
			return
		}
		select {
		case <-r.alerts:
			alertAt = time.Now()
		default:
		}
	}
}

// checkAll checks all namespaces once. It takes and returns their records, by their paths.
func (r *Reaper) checkAll(ctx context.Context, known map[string]records) map[string]records {
	namespaces, err := r.cfg.Namespaces(ctx)
	if ctx.Err() != nil {
		return nil
	}
	r.warn(err)
	next := map[string]records{}
	for _, n := range namespaces {
		next[n.Path] = r.check(n, known[n.Path])
	}
	return next
}

// check aborts the dead connections of a namespace, and gives keepalives to the idle ones. It returns the new records.
func (r *Reaper) check(n Namespace, known records) records {
	now := time.Now()
	sockets, err := listSockets(n.Path)
	if err != nil {
		r.warn(err, "of", n.Name)
		return known
	}
	next := records{}
	var dead, idle []socket
	for _, s := range sockets {
		if !n.covers(s) {
			continue
		}
		record := known[s.id].update(s, now)
		switch {
		case record.isDead(s, now, r.cfg.Timing), r.isHurried(now) && record.isUnanswered(s, now, r.cfg.Timing.Hurried):
			dead = append(dead, s)
		case !record.wasIdle && !s.isConnecting && s.silence >= r.cfg.Timing.Idle:
			idle = append(idle, s)
			record.wasIdle = true
		}
		next[s.id] = record
	}
	r.warn(r.abort(n, dead), "of", n.Name)
	if err := enableKeepalive(n.Path, idle, r.cfg.Timing); err != nil {
		r.warn(fmt.Errorf("turn on keepalives: %w", err), "of", n.Name)
	}
	return next
}

// AbortTo aborts the checked connections of a namespace to one address at once, because it is known to be gone.
func (r *Reaper) AbortTo(n Namespace, remote netip.Addr) error {
	sockets, err := listSockets(n.Path)
	if err != nil {
		return err
	}
	return r.abort(n, slices.DeleteFunc(sockets, func(s socket) bool { return s.remote != remote || !n.covers(s) }))
}

// abort makes the calls of the sockets' owners fail.
func (r *Reaper) abort(n Namespace, dead []socket) error {
	if len(dead) == 0 {
		return nil
	}
	var remotes []string
	var left []socket
	for _, s := range dead {
		remotes = append(remotes, s.remote.String())
		if r.destroy(n.Path, s) != nil {
			left = append(left, s)
		}
	}
	if err := disconnect(n.Path, left); err != nil {
		return fmt.Errorf("abort connections: %w", err)
	}
	slices.Sort(remotes)
	r.cfg.Logger.Info("aborted connections that got no answers",
		"of", n.Name, "count", len(dead), "to", slices.Compact(remotes))
	return nil
}

// warn logs each cause of failure once. A container that has just ended is no failure.
func (r *Reaper) warn(err error, args ...any) {
	if err == nil || errors.Is(err, fs.ErrNotExist) || !r.failures.First(err.Error()) {
		return
	}
	r.cfg.Logger.Warn("apps may hang on their connections to a lost machine; restart those that do",
		append(args, "error", err)...)
}
