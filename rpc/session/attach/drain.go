package attach

import (
	"context"
	"slices"
	"time"

	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	// moveInterval is the pause between two calls of the function that WhileDrained runs.
	moveInterval = 500 * time.Millisecond
	// movesAtOnce bounds the streams that are asked to move in one interval, so that
	// the other nodes are not flooded with new connections.
	movesAtOnce = 250
	// moveRetry is how long after a request to move a stream that is still here is asked again.
	moveRetry = 30 * time.Second
	// firstCutOffRetry replaces moveRetry at first on a node that is cut off. The others may not have had a leader yet.
	firstCutOffRetry = 4 * time.Second
)

// WhileDrained calls fn every half second while the node is drained or cut off, with the time at
// which it noticed that. When that is over, it calls fn once with the zero time. It runs until ctx ends.
func (n Node) WhileDrained(ctx context.Context, fn func(since time.Time)) error {
	var since time.Time
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		drained := n.Store.Read().Watch(changes).Node(n.ID).GetDrainedAt() != nil || n.isCutOff()
		switch {
		case drained && since.IsZero():
			since = time.Now()
		case !drained && !since.IsZero():
			since = time.Time{}
			fn(since)
		}

		if !drained {
			if n.CutOff != nil {
				changes.Add(n.CutOff())
			}
			changes.WaitTimeout(ctx, state.NoTimeout)
			continue
		}
		fn(since)
		changes.WaitTimeout(ctx, moveInterval)
	}
	return ctx.Err()
}

func (n Node) isCutOff() bool { return n.CutOff != nil && task.IsClosed(n.CutOff()) }

// MoveWhileDrained asks streams to move while the node is drained or cut off, until ctx ends. A stream that finds no better
// node stays. order returns the function that asks a stream, for a reason.
func (s *Streams[S]) MoveWhileDrained(
	ctx context.Context, n Node, order func(reason string) func(stream S, servers []string),
) error {
	// A client takes the first server that is not drained, or else the first that answers. So it stays with this node if
	// no server has a leader, and the rows that say where it is attached stay true.
	moveOrStay := func(stream S, others []string) {
		order("node is cut off from the cluster")(stream, append([]string{n.Addr}, others...))
	}

	return n.WhileDrained(ctx, func(since time.Time) {
		now := time.Now()
		if n.isCutOff() {
			retry := min(max(now.Sub(since)/2, firstCutOffRetry), moveRetry)
			s.MoveAway(since, now, retry, n.OtherServers(), moveOrStay)
		} else {
			s.MoveAway(since, now, moveRetry, n.OtherServers(), order("node is drained"))
		}
	})
}

// MoveAway asks streams to move to the other servers, a few hundred at a time. Streams that were
// attached when the drain began are asked at once, newer streams after retry, and all again after each
// further retry. No stream is refused, because a stream that stays or comes back has nowhere else to go.
// since is the time when the drain began, or zero after it has ended.
func (s *Streams[S]) MoveAway(
	since, now time.Time, retry time.Duration, servers []string, move func(stream S, servers []string),
) {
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
		if mayAsk && now.Sub(last) >= retry {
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
