// Package authority keeps the certificate of this node valid, and replaces the certificate authority
// (CA) of the cluster while everything runs. A replacement has three steps. The leader takes each step when
// all members have confirmed the previous step, so that nodes always accept each other:
//
//  1. Nodes also trust the next CA.
//  2. The next CA becomes the current CA, and nodes get certificates from it.
//  3. Nodes stop trusting the former CA.
//
// Clients pin a CA. Nodes send them the certificates with which each CA has signed its successor, so clients
// that pin an older CA need no change.
//
// The package must not know who the clients are.
//
// A node renews its certificate without a leader: it keeps the CA's key, sealed with the root
// keyring, in its data directory. That key alone makes nobody a member, because the state has
// the hash of each node's key.
//
// Authority.step ensures that nodes use a CA only while all nodes trust it.
package authority

import (
	"context"
	"crypto/tls"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/secrets"
	"waypoint/fsm/state"
	"waypoint/protocol"
)

// Config is what a node's part in a replacement depends on.
type Config struct {
	NodeID      string
	ClusterID   string
	Certificate *Certificate
	Secrets     *secrets.Secrets
	Peer        func(nodeID string) (grpc.ClientConnInterface, error)
	Consensus   *consensus.Consensus
	// Changed is called when this node shows other nodes a new certificate, or trusts other CAs than
	// before. It closes connections that must be made again.
	Changed func()
	Logger  hclog.Logger
}

// Authority is this node's part in the replacement of the CA.
type Authority struct{ cfg Config }

// New registers the leader task with consensus, which must not run yet.
func New(cfg Config) *Authority {
	a := &Authority{cfg: cfg}
	cfg.Consensus.WhileLeader("certificate authority", a.lead)
	return a
}

// Run uses the cluster's CA, and renews this node's certificate, from when ready is closed until ctx ends.
func (a *Authority) Run(ctx context.Context, ready <-chan struct{}) error {
	// Until ready is closed, the state may have an older CA than the data directory.
	select {
	case <-ready:
	case <-ctx.Done():
		return nil
	}
	clock := a.cfg.Consensus.Clock
	// Clients judge the certificate by their own clocks. If two times differ, it must last for the later one.
	now := func() (time.Time, bool) {
		offset := clock.Offset()
		return clock.Now().Add(max(offset, 0)), clock.Synced() && offset.Abs() < time.Hour
	}
	return a.cfg.Certificate.run(ctx, a.cfg.Secrets.Store, now, a.cfg.Changed)
}

// Fingerprint returns "sha256:" and the hex SHA-256 of the CA that new clients pin.
func (a *Authority) Fingerprint() string {
	row := a.cfg.Secrets.Store.Read().Authority()
	if row == nil { // This node has just joined.
		return protocol.Fingerprint(a.cfg.Certificate.identity.CA())
	}
	return protocol.Fingerprint(state.Pinned(row).GetCertificate())
}

// ForAddress returns this node's certificate for an IP address; see pki.Identity.ForAddress.
// The caller must not change the certificate.
func (a *Authority) ForAddress(ip netip.Addr, asName bool) (*tls.Certificate, error) {
	return a.cfg.Certificate.forAddress(ip, asName)
}

// Status says which CAs this node uses.
func (a *Authority) Status() *clusterpb.NodeAuthority { return a.cfg.Certificate.Status() }
