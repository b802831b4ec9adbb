package agent

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"

	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/database/lock"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// lockService is the node's part in the lock of databases.
type lockService struct {
	server *lock.Server
	leases *lock.Leases
	addr   netip.AddrPort // not valid: members cannot reach this node
}

// newLock makes the lock, and has the node announce where it is.
func (a *Agent) newLock(cfg HTTPConfig, store *state.Store) lockService {
	c := a.cluster.Consensus
	l := lockService{
		server: lock.New(lock.Config{Store: store, Consensus: c, Renew: a.renewLock, Now: c.Clock.Now, Rate: cfg.LockRate}),
		leases: lock.NewLeases(store, a.logger.Named("lock")),
	}
	c.WhileLeader("lock", func(ctx context.Context, term *consensus.LeaderTerm) error { return l.leases.Run(ctx, term) })
	if a.http.listener != nil {
		self := a.cluster.Self
		l.addr = reachableAddr(a.http.listener.Addr().(*net.TCPAddr).AddrPort(), a.cluster.Settings().Listen, self.GetAddr(), self.GetGossipAddr())
	}
	if l.addr.IsValid() {
		a.cluster.Self.LockAddr = l.addr.String()
	}
	return l
}

// reachableAddr returns where other machines and their containers reach the port that is bound: not valid if they cannot.
// It is no name, which they may not resolve, and for which the port may have the operator's certificate. Listen
// and api are the configured and the advertised address of the API; gossip always advertises an IP address.
func reachableAddr(bound netip.AddrPort, listen, api, gossip string) netip.AddrPort {
	advertised, err := netip.ParseAddrPort(api)
	if err != nil {
		advertised, _ = netip.ParseAddrPort(gossip)
	}
	ip := bound.Addr().Unmap()
	// Beside the API, the port is behind the same address translation.
	if apiBound, _ := netip.ParseAddrPort(listen); ip.IsUnspecified() || ip == apiBound.Addr() {
		ip = advertised.Addr()
	}
	if ip.IsLoopback() && !advertised.Addr().IsLoopback() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, bound.Port())
}

// renewLock asks the leader, which may be this node.
func (a *Agent) renewLock(ctx context.Context, namespace string, lease int64) (ttl int64, err error) {
	if a.cluster.Consensus.Leading() != nil {
		return a.http.lock.leases.Renew(ctx, namespace, lease)
	}
	err = a.cluster.Consensus.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.RenewLock(ctx, &nodepb.RenewLockRequest{Namespace: namespace, Lease: lease})
		if ttl = resp.GetTtl(); err != nil { // asking again does no harm, so the reason does not matter
			return errs.New(errs.Unavailable, "ask the leader to renew a lease: %w", errs.FromStatus(err))
		}
		return nil
	})
	return ttl, err
}

// lockCertificate returns what the HTTPS port presents to a client.
func (a *Agent) lockCertificate(store *state.Store, hello *tls.ClientHelloInfo, usual *tls.Certificate) *tls.Certificate {
	addr := a.http.lock.addr
	if !addr.IsValid() || !lock.NeedsIPCertificate(store.Read(), hello, usual.Leaf, addr.Addr()) {
		return usual
	}
	cert, err := a.cluster.Authority.ForAddress(addr.Addr())
	if err != nil {
		a.logger.Warn("members of databases cannot verify this node", "error", err)
		return usual
	}
	return cert
}
