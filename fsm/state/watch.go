package state

import (
	"context"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"
)

// WatchSet collects what the queries of a watched Tx read. It is not safe for
// concurrent use: run queries, call Wait, and make a new WatchSet for the next
// round.
type WatchSet struct {
	set map[<-chan struct{}]struct{}
}

// NewWatchSet returns an empty set. Waiting on an empty set ends with the
// context only.
func NewWatchSet() *WatchSet {
	return &WatchSet{set: map[<-chan struct{}]struct{}{}}
}

// Add makes Wait return when a channel is closed, for a caller that waits for more than the state.
func (ws *WatchSet) Add(closed <-chan struct{}) { ws.add(closed) }

// waitPart is how many channels one goroutine waits for. A select may have at most 65,536 cases.
const waitPart = 1000

// Wait blocks until something in the set may have changed, or returns the
// context's error if ctx ends first. Wakeups can be spurious: read again and
// compare.
func (ws *WatchSet) Wait(ctx context.Context) error {
	channels := slices.Collect(maps.Keys(ws.set))
	if len(channels) <= waitPart {
		return waitAny(ctx, channels)
	}
	var parts sync.WaitGroup
	defer parts.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	first := make(chan error, len(channels)/waitPart+1)
	for part := range slices.Chunk(channels, waitPart) {
		parts.Go(func() { first <- waitAny(waiting, part) })
	}
	return <-first
}

// NoTimeout makes WaitTimeout wait like Wait, for callers that only sometimes have a time to wake up at.
const NoTimeout time.Duration = math.MaxInt64

// WaitTimeout is like Wait, but also returns after timeout. It reports whether something in the set may
// have changed. If nothing has, ctx.Err() tells the end of ctx from the timeout.
func (ws *WatchSet) WaitTimeout(ctx context.Context, timeout time.Duration) (changed bool) {
	if timeout != NoTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return ws.Wait(ctx) == nil
}

// waitAny returns nil when it has received from one of the channels, or the context's error.
func waitAny(ctx context.Context, channels []<-chan struct{}) error {
	cases := make([]reflect.SelectCase, 0, len(channels)+1)
	for _, ch := range append(channels, ctx.Done()) {
		cases = append(cases, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(ch)})
	}
	if chosen, _, _ := reflect.Select(cases); chosen == len(channels) {
		return ctx.Err()
	}
	return nil
}

// Fired reports whether Wait would return at once. It may be called while others wait.
func (ws *WatchSet) Fired() bool {
	for ch := range ws.set {
		select {
		case <-ch:
			return true
		default:
		}
	}
	return false
}

// Also adds a channel to the set: Wait then also ends when it receives from ch or ch is closed.
func (ws *WatchSet) Also(ch <-chan struct{}) { ws.add(ch) }

func (ws *WatchSet) add(ch <-chan struct{}) {
	ws.set[ch] = struct{}{}
}
