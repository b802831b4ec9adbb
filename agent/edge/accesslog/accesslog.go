// Package accesslog keeps the newest requests that a node's URL service has answered, for
// each deployment, in bounded memory. The lines that apps write are kept elsewhere, so
// that many requests cannot displace those lines.
//
// It must not know how requests are answered.
package accesslog

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/internal/clock"
	"waypoint/internal/logs"
)

const (
	totalBytes = 16 << 20 // the memory for all deployments
	maxBytes   = 4 << 20  // the memory for one deployment
	// A reader that follows gets a batch when batchLines requests wait for it, or after
	// batchPause, so that a busy app does not wake it for each request.
	batchLines = 500
	batchPause = 100 * time.Millisecond
)

// Log has the requests for all deployments. The zero value is empty.
type Log struct {
	// Collect is called with each request and an empty instance ID, and must not block. It may be nil. Set it
	// before any other use of the log.
	Collect func(deploymentID, instanceID string, lines ...*logspb.Line)

	mu          sync.Mutex
	closed      bool
	deployments map[string]*Deployment
}

// Deployment has the requests for one deployment.
type Deployment struct {
	log  *Log
	id   string
	mu   sync.Mutex // keeps the lines in the order of their sequence numbers
	ring *logs.Ring
	line [1]*logspb.Line // saves an allocation for each request
}

// Deployment returns the requests for the deployment with the ID. The deployment must exist in the state.
func (l *Log) Deployment(id string) *Deployment {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.deployments[id]
	if d == nil {
		if l.deployments == nil {
			l.deployments = map[string]*Deployment{}
		}
		d = &Deployment{log: l, id: id, ring: logs.NewRing(0)}
		l.deployments[id] = d
		l.share()
		if l.closed {
			d.ring.Close()
		}
	}
	return d
}

// share gives each deployment the same part of the memory. The caller holds mu.
func (l *Log) share() {
	part := min(maxBytes, totalBytes/max(len(l.deployments), 1))
	for _, d := range l.deployments {
		d.ring.SetLimit(part)
	}
}

// Add adds a request that was answered just now. The caller must not change it afterwards.
func (d *Deployment) Add(request *logspb.Request) {
	line := &logspb.Line{Source: logspb.Source_SOURCE_EDGE, Request: request}
	d.mu.Lock()
	defer d.mu.Unlock()
	line.Seq = d.ring.Last() + 1
	line.Time = clock.Now().UnixNano()
	appended := d.ring.Append(line)
	if appended && d.log.Collect != nil {
		d.line[0] = line
		d.log.Collect(d.id, "", d.line[:]...)
	}
}

// Keep removes the requests for deployments that no longer exist, which ends their readers.
func (l *Log) Keep(exists func(id string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, d := range l.deployments {
		if !exists(id) {
			d.ring.Close()
			delete(l.deployments, id)
		}
	}
	l.share()
}

// Close ends all readers once they have read everything.
func (l *Log) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, d := range l.deployments {
		d.ring.Close()
	}
}

// Logs sends the requests for the deployment that req names. With follow it continues until
// ctx ends, the deployment is gone, or the log is closed.
func (l *Log) Logs(ctx context.Context, req *nodepb.LogsRequest, send func(*nodepb.LogsResponse) error) error {
	ring := l.Deployment(req.GetDeploymentId()).ring
	reader := ring.Tail(int(req.GetTail()), req.GetSince())
	if req.GetHasAfter() {
		reader = ring.Reader(req.GetAfter())
	}
	for {
		lines, gap, err := reader.TryNext(batchLines, 0)
		if err == nil && lines == nil && gap == nil {
			if !req.GetFollow() {
				return nil
			}
			lines, gap, err = reader.Next(ctx, batchLines, 0)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := send(&nodepb.LogsResponse{Batch: &logspb.Batch{Lines: lines, Gap: gap}}); err != nil {
			return err
		}
		if req.GetFollow() {
			reader.Gather(ctx, time.After(batchPause), batchLines, 1)
		}
	}
}
