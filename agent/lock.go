package agent

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"

	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/database/lock"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// lockService is the node's part in the lock of databases.
type lockService struct {
	server *lock.Server
	leases *lock.Leases
	addr   netip.AddrPort // where members of databases reach this node; not valid if they cannot
}

// newLock makes the lock of databases, and makes the node announce the lock's address.
func (a *Agent) newLock(cfg HTTPConfig, store *state.Store) lockService {
	c := a.cluster.Consensus
	l := lockService{
		server: lock.New(lock.Config{
			Store:     store,
			Consensus: c,
			Renew:     a.renewLock,
			Bars:      members.IsBarred,
			Now:       c.Clock.Now,
			Rate:      cfg.LockRate,
		}),
		leases: lock.NewLeases(store, a.logger.Named("lock")),
	}
	c.WhileLeader("lock", func(ctx context.Context, term *consensus.LeaderTerm) error {
		return l.leases.Run(ctx, term)
	})
	if a.http.listener != nil {
		self := a.cluster.Self
		bound := a.http.listener.Addr().(*net.TCPAddr).AddrPort()
		l.addr = reachableAddr(bound, a.cluster.Settings().Listen, self.GetAddr(), self.GetGossipAddr())
	}
	if l.addr.IsValid() {
		a.cluster.Self.LockAddr = l.addr.String()
	}
	return l
}

// reachableAddr returns the address at which other machines and their containers reach a bound port. The
// result is not valid if they cannot reach the port. It is an IP address, because they may be unable to resolve a
// name, and because the port may present the operator's certificate for a name.
//
// The parameters listen and api are the configured and the advertised address of the API. If api has a name, the
// IP address comes from gossip, the advertised address of gossip, which never has a name.
func reachableAddr(bound netip.AddrPort, listen, api, gossip string) netip.AddrPort {
	advertised, err := netip.ParseAddrPort(api)
	if err != nil {
		advertised, _ = netip.ParseAddrPort(gossip)
	}
	ip := bound.Addr().Unmap()
	// A port on the same IP address as the API is behind the same address translation.
	apiBound, _ := netip.ParseAddrPort(listen)
	if ip.IsUnspecified() || ip == apiBound.Addr() {
		ip = advertised.Addr()
	}
	if ip.IsLoopback() && !advertised.Addr().IsLoopback() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, bound.Port())
}

// renewLock asks the leader, which may be this node, to renew a lease of a database's lock.
func (a *Agent) renewLock(ctx context.Context, namespace string, lease int64) (ttl int64, err error) {
	if a.cluster.Consensus.Leading() != nil {
		return a.lock.leases.Renew(ctx, namespace, lease)
	}
	err = a.cluster.Consensus.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.RenewLock(ctx, &nodepb.RenewLockRequest{Namespace: namespace, Lease: lease})
		ttl = resp.GetTtl()
		if err != nil {
			// Renewing twice does no harm, so every error is reported as one that may be retried.
			return errs.New(errs.Unavailable, "ask the leader to renew a lease: %w", errs.FromStatus(err))
		}
		return nil
	})
	return ttl, err
}

// lockCertificate returns the certificate that the HTTPS port presents to a client.
func (a *Agent) lockCertificate(
	store *state.Store, hello *tls.ClientHelloInfo, usual *tls.Certificate,
) *tls.Certificate {
	addr := a.lock.addr
	tx := store.Read()
	if !addr.IsValid() {
		return usual
	}
	// Unlike other clients, pgBackRest sends the address of the gateway as a name, and looks for that name.
	asName := tx.Bucket() != nil && hello.ServerName == addr.Addr().String()
	if !asName && !lock.NeedsIPCertificate(tx, hello, usual.Leaf, addr.Addr()) {
		return usual
	}
	cert, err := a.cluster.Authority.ForAddress(addr.Addr(), asName)
	if err != nil {
		a.logger.Warn("members of databases cannot verify this node", "error", err)
		return usual
	}
	return cert
}
