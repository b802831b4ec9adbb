package attach

import (
	"context"
	"slices"
	"time"

	"waypoint/fsm/state"
)

const (
	// moveInterval is the pause between two calls of the function that WhileDrained runs.
	moveInterval = 500 * time.Millisecond
	// movesAtOnce bounds the streams that are asked to move in one interval, so that
	// the other nodes are not flooded with new connections.
	movesAtOnce = 250
	// moveRetry is how long after a request to move a stream that is still here is asked again.
	moveRetry = 30 * time.Second
)

// WhileDrained calls fn every half second while the node is drained, with the time at
// which it noticed the drain. When the drain is canceled, it calls fn once with the zero
// time. It runs until ctx ends.
func (n Node) WhileDrained(ctx context.Context, fn func(since time.Time)) error {
	var since time.Time
	for {
		changes := state.NewWatchSet()
		drained := n.Store.Read().Watch(changes).Node(n.ID).GetDrainedAt() != nil
		switch {
		case drained && since.IsZero():
			since = time.Now()
		case !drained && !since.IsZero():
			since = time.Time{}
			fn(since)
		}
		if !drained {
			if err := changes.Wait(ctx); err != nil {
				return err
			}
			continue
		}
		fn(since)
		changes.WaitTimeout(ctx, moveInterval)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// MoveAway asks streams to move to the other servers, a few hundred at a time. Streams that were
// attached when the drain began are asked at once, newer streams after 30 s, and all again every
// 30 s. No stream is refused, because a stream that stays or comes back has nowhere else to go.
// since is the time when the drain began, or zero after it has ended.
func (s *Streams[S]) MoveAway(since, now time.Time, servers []string, move func(stream S, servers []string)) {
	s.mu.Lock()
	s.drained = !since.IsZero()
	asked := make(map[S]time.Time, len(s.asked))
	var due []S
	for _, stream := range s.byID {
		last := s.asked[stream]
		if last.IsZero() && stream.Opened().After(since) {
			last = stream.Opened()
		}
		mayAsk := s.drained && len(servers) > 0 && len(due) < movesAtOnce
		if mayAsk && now.Sub(last) >= moveRetry {
			due = append(due, stream)
			last = now
		}
		if s.drained && !last.IsZero() {
			asked[stream] = last
		}
	}
	s.asked = asked
	s.mu.Unlock()
	spread(due, servers, move)
}

// spread asks each stream to move, with the servers in an order that spreads them evenly.
func spread[S any](streams []S, servers []string, move func(stream S, servers []string)) {
	for i, stream := range streams {
		first := i % max(len(servers), 1)
		move(stream, slices.Concat(servers[first:], servers[:first]))
	}
}
