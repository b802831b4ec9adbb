package attach

import (
	"context"
	"slices"
	"time"

	"waypoint/fsm/state"
)

const (
	drainInterval = 500 * time.Millisecond // between two calls of what WhileDrained runs
	// movesAtOnce bounds the streams that are asked to move in one interval, so that
	// the other nodes are not flooded with new connections.
	movesAtOnce = 250
	// moveAgain is when a stream is asked again that could not move.
	moveAgain = 30 * time.Second
)

// WhileDrained calls fn every half second while the node is drained, with the time at
// which it has noticed that, and once with the zero time when the drain has been
// canceled. It runs until ctx ends.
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
		changes.WaitTimeout(ctx, drainInterval)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// MoveAway asks streams to move to the other servers, a few hundred at a time: those
// that were there when the drain began at once, all others after 30 s, and again every
// 30 s. It refuses none: a stream that stays or comes back has nowhere else to go. Call
// it with the time when the drain began, and with the zero time after its end.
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
		if s.drained && len(servers) > 0 && len(due) < movesAtOnce && now.Sub(last) >= moveAgain {
			due, last = append(due, stream), now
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
