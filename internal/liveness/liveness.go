// Package liveness closes a connection whose other end has stopped answering. The kernel of a frozen process still
// answers TCP probes, and gRPC pings at most every 10 s, so calls would wait long for such a process.
//
// The package must not know what is sent over the connection.
package liveness

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// probes is the number of unanswered probes after which a connection is closed.
const probes = 3

// ErrSilent is the error of reads from a connection that a Monitor has closed.
var ErrSilent = errors.New("the other end has stopped answering")

// Monitor watches the newest of a series of connections to one process. The zero value is ready for use.
type Monitor struct {
	newest atomic.Pointer[conn]
}

// conn is a connection that notes whether anything arrives.
type conn struct {
	net.Conn
	monitor *Monitor
	heard   atomic.Bool // something has arrived since the last check
	silent  atomic.Bool // the monitor has closed the connection
}

// Track returns the connection to use instead of raw. It is watched until it is closed or Track is called again.
func (m *Monitor) Track(raw net.Conn) net.Conn {
	c := &conn{Conn: raw, monitor: m}
	c.heard.Store(true)
	m.newest.Store(c)
	return c
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.heard.Store(true)
	}
	if err != nil && c.silent.Load() {
		return n, ErrSilent
	}
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.monitor.newest.CompareAndSwap(c, nil)
	return c.Conn.Close()
}

// Config says how a Monitor probes.
type Config struct {
	// Interval is the time between two checks. A connection is closed after four to five intervals of silence.
	Interval time.Duration
	// Probe asks the other end for any answer, and returns at the latest when its context ends. Every byte that arrives
	// counts, so the answer may be an error, and may wait behind other data. Probe returns false if it cannot ask.
	Probe func(ctx context.Context) (asked bool)
	// OnSilence is called before a connection is closed.
	OnSilence func()
}

// Run watches until ctx ends. It counts probes instead of time, so that a pause of this process closes nothing.
func (m *Monitor) Run(ctx context.Context, cfg Config) {
	tick := time.NewTicker(cfg.Interval)
	defer tick.Stop()
	unanswered := 0
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		c := m.newest.Load()
		switch {
		case c == nil || c.heard.Swap(false):
			unanswered = 0
		case unanswered == probes:
			cfg.OnSilence()
			c.silent.Store(true)
			c.Close()
		default:
			limited, cancel := context.WithTimeout(ctx, cfg.Interval)
			if cfg.Probe(limited) {
				unanswered++
			}
			cancel()
		}
	}
}
