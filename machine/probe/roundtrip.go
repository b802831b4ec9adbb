package probe

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// samples is how often a round trip is measured. The shortest one counts, because a busy machine only adds time.
const samples = 5

// measureAll returns the round trips to the TCP endpoints that have no failure, by their addresses.
func measureAll(ctx context.Context, endpoints []Endpoint, failures []string) map[string]time.Duration {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	times := make([][]time.Duration, len(endpoints))
	var measuring sync.WaitGroup
	for i, e := range endpoints {
		if e.Network == "tcp" && failures[i] == "" {
			measuring.Go(func() { times[i] = timeHandshakes(ctx, e.Addr) })
		}
	}
	measuring.Wait()
	shortest := map[string]time.Duration{}
	for i, e := range endpoints {
		if len(times[i]) > 0 {
			shortest[e.Addr] = slices.Min(times[i])
		}
	}
	return shortest
}

// timeHandshakes returns how long some connections have taken to open, which is one round trip each.
func timeHandshakes(ctx context.Context, addr string) (times []time.Duration) {
	for range samples {
		began := time.Now()
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err != nil {
			continue
		}
		times = append(times, time.Since(began))
		addr = conn.RemoteAddr().String() // The lookup of a name must not count.
		_ = conn.Close()
	}
	return times
}
