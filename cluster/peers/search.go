package peers

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"waypoint/cluster/pki"
)

// defaultPort is the port of an address without one in Config.RetryJoin.
const defaultPort = "9701"

// Probe connects to the node of that id, and reports whether it has responded. If another node of the cluster
// has responded in its place, Found returns that other node from then on.
func (p *Peers) Probe(nodeID string, timeout time.Duration) bool {
	conn, err := p.dialTLS(nodeID, pki.ALPNGRPC, timeout)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// Search looks for members that have new addresses. It tries the addresses of Config.RetryJoin, whose names it looks
// up again each time, and this node's own host, because the nodes of one host get new addresses together.
func (p *Peers) Search(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var searching sync.WaitGroup
	for _, addr := range append(p.retryJoin(ctx), p.onThisHost()...) {
		searching.Go(func() {
			conn, err := p.cfg.Dial(addr, timeout)
			if err != nil {
				return
			}
			// No node has the id "", so the handshake fails, but expect records which node is there.
			_ = conn.SetDeadline(time.Now().Add(timeout))
			_ = tls.Client(conn, p.expect("", pki.ALPNGRPC, addr)).Handshake()
			conn.Close()
		})
	}
	searching.Wait()
}

// address is one of the addresses in Config.RetryJoin.
type address struct{ host, port string }

// parseRetryJoin returns the addresses of Config.RetryJoin.
func parseRetryJoin(text string) (list []address, err error) {
	if text == "" {
		return nil, nil
	}
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		a := address{strings.Trim(one, "[]"), defaultPort}
		if host, port, err := net.SplitHostPort(one); err == nil {
			a = address{host, port}
		}
		_, err := strconv.ParseUint(a.port, 10, 16)
		malformedIPv6 := strings.Contains(a.host, ":") && net.ParseIP(a.host) == nil
		if err != nil || a.host == "" || malformedIPv6 {
			return nil, fmt.Errorf("%q is not the address of a server: use host:port, with commas between them", one)
		}
		list = append(list, a)
	}
	return list, nil
}

// CheckRetryJoin returns an error that says what is wrong with a value of Config.RetryJoin.
func CheckRetryJoin(text string) error {
	_, err := parseRetryJoin(text)
	return err
}

// retryJoin returns the configured addresses. A name can lead to several.
func (p *Peers) retryJoin(ctx context.Context) (addrs []string) {
	list, _ := parseRetryJoin(p.cfg.RetryJoin) // CheckRetryJoin has accepted the value.
	for _, a := range list {
		ips, err := net.DefaultResolver.LookupHost(ctx, a.host)
		if err != nil {
			continue // The name may resolve next time.
		}
		for _, ip := range ips {
			addrs = append(addrs, net.JoinHostPort(ip, a.port))
		}
	}
	return addrs
}

// onThisHost returns addresses that combine the host of this node with the ports of the other members.
func (p *Peers) onThisHost() (addrs []string) {
	host, own, err := net.SplitHostPort(p.cfg.Addr)
	if err != nil {
		return nil
	}
	for _, id := range p.Others() {
		for _, addr := range p.addrs(id) {
			if _, port, err := net.SplitHostPort(addr); err == nil && port != own {
				addrs = append(addrs, net.JoinHostPort(host, port))
			}
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// Found returns the ids of the nodes that Probe and Search have found.
func (p *Peers) Found() []string {
	p.foundMu.Lock()
	defer p.foundMu.Unlock()
	return slices.Collect(maps.Keys(p.found))
}

// foundAddr returns where a node was found.
func (p *Peers) foundAddr(nodeID string) string {
	p.foundMu.Lock()
	defer p.foundMu.Unlock()
	return p.found[nodeID]
}
