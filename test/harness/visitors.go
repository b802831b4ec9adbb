package harness

import (
	"context"
	"errors"
	"io"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// Visitors request a page through some nodes, without pauses: two through each.
type Visitors struct {
	each []*Writer
	cut  atomic.Int64
}

// Visit starts requests for the page "/" of an app's host, until Stop.
func Visit(ctx context.Context, host string, nodes []*Node) *Visitors {
	v := &Visitors{}
	for _, n := range append(nodes[:len(nodes):len(nodes)], nodes...) {
		var once sync.Once
		v.each = append(v.each, StartWriter(ctx, func(ctx context.Context, _ int) error {
			_, err := n.Get(ctx, host)
			if errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, new(*url.Error)) { // which has those before the headers
				once.Do(func() { v.cut.Add(1) })
			}
			return err
		}))
	}
	return v
}

// Await returns when each visitor has got n more responses.
func (v *Visitors) Await(ctx context.Context, n int, limit time.Duration) error {
	waits := make(chan error, len(v.each))
	for _, w := range v.each {
		go func() { waits <- w.Await(ctx, n, limit) }()
	}
	var failed []error
	for range v.each {
		failed = append(failed, <-waits)
	}
	return errors.Join(failed...)
}

// Result returns how many requests succeeded and failed, the longest time that a visitor has waited for a
// response, and one of the errors.
func (v *Visitors) Result() (succeeded, failed int, longest time.Duration, err error) {
	for _, w := range v.each {
		gap, bad, last := w.Result()
		succeeded, failed, longest = succeeded+w.Count(), failed+bad, max(longest, gap)
		if last != nil {
			err = last
		}
	}
	return succeeded, failed, longest, err
}

// Cut returns how many visitors have had a response that ended after its headers and before the end of its body.
// Result counts those as failed.
func (v *Visitors) Cut() int { return int(v.cut.Load()) }

// Stop ends the requests.
func (v *Visitors) Stop() {
	for _, w := range v.each {
		w.Stop()
	}
}
