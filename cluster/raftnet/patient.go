package raftnet

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// progressStep is how many bytes of a large write count as progress.
const progressStep = 32 << 10

// patientConn is a connection whose deadlines move while a large write makes progress. The library gives a message the
// same time whatever its size, and repeats it whole. So a follower behind a slow link would never catch up.
type patientConn struct {
	net.Conn
	patience time.Duration // how long a step may take, and the answer after the last one

	mu              sync.Mutex
	readBy, writeBy time.Time // zero: there is no deadline
}

// Write implements net.Conn.
func (c *patientConn) Write(p []byte) (written int, _ error) {
	if len(p) <= progressStep {
		return c.Conn.Write(p)
	}

	for step := range slices.Chunk(p, progressStep) {
		n, err := c.Conn.Write(step)
		written += n
		if err == nil {
			err = c.extend()
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// extend moves the deadline for reading too, because a pipeline waits for an answer while it writes.
func (c *patientConn) extend() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	earliest := time.Now().Add(c.patience)
	for _, deadline := range []*time.Time{&c.readBy, &c.writeBy} {
		if !deadline.IsZero() && deadline.Before(earliest) {
			*deadline = earliest
		}
	}
	return errors.Join(c.Conn.SetReadDeadline(c.readBy), c.Conn.SetWriteDeadline(c.writeBy))
}

// SetDeadline implements net.Conn.
func (c *patientConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *patientConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readBy = t
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *patientConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeBy = t
	return c.Conn.SetWriteDeadline(t)
}
