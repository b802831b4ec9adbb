package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/clusterpb"
	"waypoint/internal/backoff"
	"waypoint/internal/logs/block"
)

const (
	batchPause = 250 * time.Millisecond // lets lines gather
	maxPause   = 30 * time.Second       // the longest pause between attempts
	slowAfter  = 10 * time.Second       // an attempt that takes longer is shown as a problem
)

// drain sends the lines in a buffer to a target.
type drain struct {
	target *Target
	buffer *buffer
	logger hclog.Logger
	sent   atomic.Uint64

	mu                sync.Mutex
	sendErr, writeErr error
	began             time.Time // when the current attempt began; zero between attempts
	logged            time.Time // when a problem was last logged
}

// run sends until ctx ends.
func (d *drain) run(ctx context.Context, cfg Config) {
	sender := d.target.newSender(cfg.NodeName)
	defer sender.close()
	scanner := &block.Scanner{Codec: cfg.Codec}
	retry := backoff.New(batchPause, maxPause)
	for ctx.Err() == nil {
		next, err := d.buffer.next(scanner)
		if next != nil {
			err = d.send(ctx, sender, next)
		}
		var added <-chan struct{}
		var paused <-chan time.Time
		switch {
		case err != nil && ctx.Err() == nil:
			d.report(&d.sendErr, err)
			asked, _ := errors.AsType[throttled](err)
			paused = time.After(max(retry.Next(), asked.pause))
		case next == nil:
			added = d.buffer.added
		case next.more:
			retry.Reset()
			continue
		default:
			retry.Reset()
			paused = time.After(batchPause)
		}
		select {
		case <-added:
		case <-paused:
		case <-ctx.Done():
		}
	}
}

// send returns an error if the batch has to be sent again.
func (d *drain) send(ctx context.Context, sender sender, b *batch) error {
	if len(b.lines) == 0 {
		d.buffer.done(b, 0)
		return nil
	}
	d.setBegan(time.Now())
	rejected, err := sender.send(ctx, b.lines)
	d.setBegan(time.Time{})
	if err != nil && rejected == 0 {
		return err
	}
	d.report(&d.sendErr, err)
	d.sent.Add(uint64(len(b.lines) - rejected))
	d.buffer.done(b, uint64(rejected))
	return nil
}

func (d *drain) setBegan(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.began = t
}

// report records how an operation has ended, and logs a problem once a minute.
func (d *drain) report(last *error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*last = err
	if err != nil && time.Since(d.logged) > time.Minute {
		d.logged = time.Now()
		d.logger.Warn("a log drain fails", "drain", d.target.kind,
			"waiting", d.buffer.waiting.Load(), "lost", d.buffer.lost.Load(), "error", err)
	}
}

func (d *drain) status() *clusterpb.LogDrainStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	status := &clusterpb.LogDrainStatus{
		Name:         d.target.kind,
		WaitingLines: d.buffer.waiting.Load(),
		SentLines:    d.sent.Load(),
		LostLines:    d.buffer.lost.Load(),
	}
	if err := cmp.Or(d.writeErr, d.sendErr); err != nil {
		status.Error = err.Error()
	} else if took := time.Since(d.began); !d.began.IsZero() && took > slowAfter {
		status.Error = fmt.Sprintf("the target has taken no lines for %s", took.Round(time.Second))
	}
	return status
}
