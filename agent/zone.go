package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"waypoint/agent/edge/domains"
	"waypoint/agent/edge/zone"
	"waypoint/agent/edge/zone/check"
	"waypoint/agent/edge/zone/probe"
	"waypoint/agent/edge/zone/provider"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// PublicAuto is the value of URLConfig.PublicAddrs that stands for the address at which other nodes reach
// this node's URL service.
const PublicAuto = "auto"

// maxPublicAddrs is the limit of clusterpb.Node.PublicAddrs.
const maxPublicAddrs = 4

// catchUpWait is how long a starting node leaves DNS queries to the other nodes. After this time it answers
// from the state that it has, even if it has found no leader.
const catchUpWait = 5 * time.Second

func parsePublicAddrs(text string) (addrs []string, err error) {
	if text == "" || text == PublicAuto {
		return nil, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		addr, err := netip.ParseAddr(strings.TrimSpace(part))
		addr = addr.Unmap()
		isMachine := addr.Zone() == "" && (addr.IsGlobalUnicast() || addr.IsLoopback())
		if err != nil || !isMachine {
			return nil, fmt.Errorf(
				"%q is not the IP address of a machine: give one like 203.0.113.11, without a port", part)
		}
		addrs = append(addrs, addr.String())
	}
	if len(addrs) > maxPublicAddrs {
		return nil, fmt.Errorf("give at most %d addresses", maxPublicAddrs)
	}
	return addrs, nil
}

// listenDNS opens the port for DNS. It returns nil if the node has no such port.
func listenDNS(ctx context.Context, addr string) (*zone.Port, error) {
	if addr == "" || addr == PortOff {
		return nil, nil
	}
	port, err := zone.Listen(ctx, addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && addr == ":53":
		err = fmt.Errorf("%w; if a local resolver such as systemd-resolved has the port, "+
			"name an address of this machine: -dns-addr=IP:53", err)
	case errors.Is(err, syscall.EACCES):
		err = fmt.Errorf("%w; ports below 1024 need CAP_NET_BIND_SERVICE", err)
	}
	return port, err
}

// newZone makes the node announce where visitors reach it, and probe the URL services of all nodes while it leads.
func (a *Agent) newZone(store *state.Store) (err error) {
	self := a.cluster.Self
	settings := a.cluster.Settings()
	if self.PublicAddrs, err = parsePublicAddrs(settings.PublicAddrs); err != nil {
		return err
	}
	reachable := func(bound netip.AddrPort) netip.AddrPort {
		return reachableAddr(bound, settings.Listen, self.GetAddr(), self.GetGossipAddr())
	}
	announce := func(port net.Addr) string {
		bound := port.(*net.TCPAddr).AddrPort()
		if addr := reachable(bound); addr.IsValid() {
			return addr.String()
		}
		return port.String()
	}
	// Unless public addresses are configured, the node announces the IP address of its URL service, or else
	// the IP address that it advertises.
	own := reachable(netip.AddrPortFrom(netip.IPv4Unspecified(), 0))
	if l := a.urls.listener; l != nil {
		self.UrlAddr = announce(l.Addr())
		if addr := reachable(l.Addr().(*net.TCPAddr).AddrPort()); addr.IsValid() {
			own = addr
		}
	}
	if l := a.urls.redirect.listener; l != nil {
		self.UrlHttpAddr = announce(l.Addr())
	}
	if a.urls.dns != nil {
		self.DnsAddr = announce(a.urls.dns.Addr())
	}
	if len(self.PublicAddrs) == 0 && own.IsValid() {
		self.PublicAddrs = []string{own.Addr().WithZone("").String()}
	}
	monitor := probe.Monitor{
		Store: store, NodeID: self.GetId(), Ask: a.askToProbe, Silence: a.silenceOf, Logger: a.logger.Named("zone"),
	}
	a.whileLeader("zone", monitor.Run)
	a.checkDomains(store)
	return nil
}

// checkDomains makes the node look up the hosts of apps while it leads.
func (a *Agent) checkDomains(store *state.Store) {
	lookups := domains.Task{
		Store:     store,
		Resolvers: check.SystemResolvers,
		Dial:      (&net.Dialer{}).DialContext,
		Now:       a.cluster.Consensus.Clock.Now,
		Logger:    a.logger.Named("domains"),
	}
	a.whileLeader("domains", lookups.Run)
}

// newDNSProvider makes the node announce its DNS provider, and keep the records there while it leads.
func (a *Agent) newDNSProvider(settings provider.Settings, store *state.Store) {
	a.cluster.Self.DnsProvider = settings.Public()
	a.dnsProvider = provider.New(settings, store, a.logger.Named("dns"))
	if settings.Provider != "" {
		a.unlessReplaced("DNS provider", a.dnsProvider.Run)
	}
}

// serveZone answers DNS queries until ctx ends, if the node has a port for them.
func (a *Agent) serveZone(ctx context.Context) error {
	if a.urls.dns == nil {
		return nil
	}
	began := time.Now()
	freshness := func() zone.Freshness {
		select {
		case <-a.Ready():
			if a.cluster.Consensus.LeaderID() != "" {
				return zone.Current
			}
		default:
			if time.Since(began) < catchUpWait {
				return zone.Starting
			}
		}
		return zone.Stale
	}

	// A server whose disk stalls still hears its leader, but not that it has left the zone. It would send visitors to
	// itself until its disk counts as failed, and for the life of its answers beyond that.
	isCutOff := func() bool {
		return a.cluster.Membership.Health.IsCutOff() || a.cluster.Consensus.Replica.Disk.Stalls()
	}

	server := zone.New(zone.Config{
		Store:     a.node.Store,
		Self:      a.cluster.Self,
		Freshness: freshness,
		IsCutOff:  isCutOff,
		Logger:    a.logger.Named("zone"),
	})
	return server.Run(ctx, a.urls.dns)
}

// askToProbe asks a witness, which may be this node, to connect to the URL service of a node. The failure says
// why the witness could not connect. An error means that the witness itself could not be asked.
func (a *Agent) askToProbe(ctx context.Context, witnessID string, node *clusterpb.Node) (failure string, err error) {
	if witnessID == a.cluster.Self.GetId() {
		if err := probe.URL(ctx, node); err != nil {
			return err.Error(), nil
		}
		return "", nil
	}
	conn, err := a.cluster.Peers.Peer(witnessID)
	if err != nil {
		return "", err
	}
	reply, err := nodepb.NewNodeServiceClient(conn).ProbeURL(ctx, &nodepb.ProbeURLRequest{NodeId: node.GetId()})
	return reply.GetError(), errs.FromStatus(err)
}
