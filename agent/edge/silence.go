package edge

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/nodepb"
	"waypoint/internal/task"
)

// This file finds instances that accept requests and answer none. Visitors go elsewhere, while a probe waits for a sign
// of life. The instance's home node restarts one that stays silent.

const (
	// silentAfter is how long an instance may leave all requests unanswered before other instances are preferred.
	silentAfter = 3 * time.Second
	// suspectAfter is the silence after which an instance is probed although no visitor could go elsewhere.
	suspectAfter = 30 * time.Second
	// probeTimeout is how long a probe waits. The next one follows it.
	probeTimeout = time.Minute
	// answerMatters is how long other servers are told of an answer. It exceeds the silence that leads to a restart.
	answerMatters = 5 * time.Minute
)

// silence says whether an instance answers. Times are in Unix nanoseconds, and 0 means never.
type silence struct {
	answeredAt atomic.Int64
	since      atomic.Int64 // when the first request after that answer was sent
	awaited    atomic.Int32 // the requests that have begun a silence, and whose visitors still wait
	probing    atomic.Bool
}

// ask records that a request is sent. If that begins a silence, it returns true, and the caller must call stopAwaiting.
func (s *silence) ask(now time.Time) bool {
	begins := s.since.CompareAndSwap(0, now.UnixNano())
	if begins {
		s.awaited.Add(1)
	}
	return begins
}

func (s *silence) stopAwaiting() { s.awaited.Add(-1) }

// end records an answer.
func (s *silence) end(now time.Time) {
	s.answeredAt.Store(now.UnixNano())
	s.since.Store(0)
}

// forget is called for a new process.
func (s *silence) forget() {
	s.answeredAt.Store(0)
	s.since.Store(0)
}

func (s *silence) beganBefore(t time.Time) bool {
	since := s.since.Load()
	return since != 0 && since < t.UnixNano()
}

func (b *backend) isSilent(now time.Time) bool { return b.silence.beganBefore(now.Add(-silentAfter)) }

// probeSilent probes the backends of a route whose silence has begun before a time. The probes outlive ctx.
func (d *dialer) probeSilent(ctx context.Context, r *route, before time.Time) {
	for _, b := range r.backends {
		// An instance that cannot be connected to is left to tryAgain.
		if !b.silence.beganBefore(before) || !b.retryTime().IsZero() || !b.silence.probing.CompareAndSwap(false, true) {
			continue
		}
		task.Start(func() {
			defer b.silence.probing.Store(false)
			d.probe(context.WithoutCancel(ctx), b, r.host)
		}, func(err error) { d.cfg.Logger.Error("cannot probe an instance", "error", err) })
	}
}

// probe ends the silence of an instance that reacts to a request in any way. It may have been busy with a long poll.
func (d *dialer) probe(ctx context.Context, b *backend, host string) {
	starts := b.instance.Load().GetChildStarts()
	dialed, err := d.dial(ctx, b, nil)
	if err != nil {
		return // dial has recorded that.
	}
	conn := b.open.add(dialed)
	defer conn.Close()

	const request = "HEAD / HTTP/1.1\r\nHost: %s\r\nUser-Agent: waypoint-health-check\r\nConnection: close\r\n\r\n"
	err = conn.SetDeadline(time.Now().Add(probeTimeout))
	if err == nil {
		_, err = fmt.Fprintf(conn, request, host)
	}
	if err == nil {
		_, err = conn.Read(make([]byte, 1024))
	}

	// The end of a process closes the connection too, which says nothing about the next process.
	if !errors.Is(err, os.ErrDeadlineExceeded) && b.instance.Load().GetChildStarts() == starts {
		b.silence.since.Store(0)
	}
}

// probeSuspects probes the instances that have been silent for long, so that one abandoned request does not make an idle
// app look hung.
func (e *Edge) probeSuspects(ctx context.Context) {
	before := time.Now().Add(-suspectAfter)
	isSuspect := func(b *backend) bool { return b.silence.beganBefore(before) }

	var hosts []string
	e.mu.RLock()
	for host, r := range e.routes {
		if r.port == nil && slices.ContainsFunc(r.backends, isSuspect) {
			hosts = append(hosts, host)
		}
	}
	e.mu.RUnlock()

	// A route may be outdated, and its instance asleep.
	for _, host := range hosts {
		e.dialer.probeSilent(ctx, e.route(host), before)
	}
}

// Responsiveness returns what the instances that have lately had requests at their main ports have done with them.
func (e *Edge) Responsiveness() map[string]*nodepb.Responsiveness {
	now, clusterNow := time.Now(), e.cfg.Now()
	stamp := func(unixNano int64) *timestamppb.Timestamp {
		if unixNano == 0 {
			return nil
		}
		return timestamppb.New(clusterNow.Add(time.Unix(0, unixNano).Sub(now)))
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	all := map[string]*nodepb.Responsiveness{}
	for id, b := range e.backends {
		// Only a silence that probes confirm is the app's. Otherwise this server may just not reach the instance.
		answeredAt, since := b.silence.answeredAt.Load(), b.silence.since.Load()
		if !b.retryTime().IsZero() {
			since = 0
		}
		if b.port != 0 || (since == 0 && now.Sub(time.Unix(0, answeredAt)) > answerMatters) {
			continue
		}
		all[id] = &nodepb.Responsiveness{
			ChildStarts: b.instance.Load().GetChildStarts(),
			AnsweredAt:  stamp(answeredAt),
			SilentSince: stamp(since),
			IsAwaited:   b.silence.awaited.Load() > 0,
		}
	}
	return all
}
