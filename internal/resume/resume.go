// Package resume opens a stream again when it breaks, after pauses that grow while it makes
// no progress.
//
// It must not know what a stream carries, where it continues, or which errors are temporary.
package resume

import (
	"context"
	"errors"
	"io"
	"time"

	"waypoint/internal/backoff"
)

// Policy says when a stream is opened again.
type Policy struct {
	MinPause, MaxPause time.Duration
	// Limit makes a failure final if this much time has passed since the start or the last progress. With 0, there is
	// no limit.
	Limit time.Duration
	// Retry reports whether to go on after an error. If Retry is nil, all errors are retried. Retry is not called once
	// the context has ended or Limit has passed.
	Retry func(error) bool
	// Wake returns a channel that ends the next pause early. Wake may be nil.
	Wake func() <-chan struct{}
}

// Run calls stream until it returns nil, the policy gives up or ctx ends, and returns the last result. Each call of
// stream gets a context that ends when the call returns. stream calls progress to start the pauses and the limit over,
// and must call progress in the goroutine in which stream was called.
func (p Policy) Run(ctx context.Context, stream func(ctx context.Context, progress func()) error) error {
	pause := backoff.New(p.MinPause, p.MaxPause)
	progressed := time.Now()
	progress := func() {
		pause.Reset()
		progressed = time.Now()
	}
	for {
		streamCtx, cancel := context.WithCancel(ctx)
		err := stream(streamCtx, progress)
		cancel()
		expired := p.Limit > 0 && time.Since(progressed) >= p.Limit
		if err == nil || ctx.Err() != nil || expired || p.Retry != nil && !p.Retry(err) {
			return err
		}
		var wake <-chan struct{}
		if p.Wake != nil {
			wake = p.Wake()
		}
		delay := pause.Next()
		if p.Limit > 0 {
			delay = min(delay, p.Limit-time.Since(progressed))
		}
		select {
		case <-time.After(delay):
		case <-wake:
		case <-ctx.Done():
			return err
		}
	}
}

// Each passes the messages of a stream to handle until either fails. At io.EOF it returns nil.
func Each[M any](recv func() (M, error), handle func(M) error) error {
	for {
		message, err := recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = handle(message)
		}
		if err != nil {
			return err
		}
	}
}
