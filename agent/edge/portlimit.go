package edge

import (
	"net/netip"
	"sync"
)

const (
	// maxConnsPerInstance bounds the connections that one server has at the TCP ports of an app, for each instance that
	// the app should have. An entrypoint takes 4,096 connections, so five servers leave room for requests and checks.
	maxConnsPerInstance = 750
	// maxConnsPerClient keeps one address from taking all connections of an app.
	maxConnsPerClient = 250
)

// connLimits counts the connections at the TCP ports of one server, including those that wait. A connection beyond a
// limit is refused. It does not replace the oldest, which may be a long transfer.
type connLimits struct {
	total   int
	all     counter[struct{}]
	apps    counter[*app]
	clients counter[appClient]
}

// appClient is an IPv4 address or an IPv6 network, as a client of one app.
type appClient struct {
	app     *app
	network netip.Prefix
}

func newConnLimits(total int) *connLimits { return &connLimits{total: total} }

// admit counts a connection of a client to a route's app, if both are within their limits.
func (l *connLimits) admit(r *route, addr netip.Addr) (release func(), ok bool) {
	// One IPv6 client usually has a whole network of 64 bits. An invalid address results in the zero prefix.
	network, _ := addr.Prefix(min(addr.BitLen(), 64))
	client := appClient{r.app, network}
	if !l.clients.take(client, maxConnsPerClient) {
		return nil, false
	}
	if !l.apps.take(r.app, maxConnsPerInstance*max(r.port.instances, 1)) {
		l.clients.put(client)
		return nil, false
	}
	return func() {
		l.apps.put(client.app)
		l.clients.put(client)
	}, true
}

// counter counts by key. The zero value is ready for use.
type counter[K comparable] struct {
	mu     sync.Mutex
	counts map[K]int
}

// take adds one to the count of a key, and reports whether the limit has allowed that.
func (c *counter[K]) take(key K, limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts[key] >= limit {
		return false
	}
	if c.counts == nil {
		c.counts = map[K]int{}
	}
	c.counts[key]++
	return true
}

// put undoes take.
func (c *counter[K]) put(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[key]--
	if c.counts[key] == 0 {
		delete(c.counts, key)
	}
}
