package authority

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/clusterpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/fsm/state"
	"waypoint/protocol"
)

// renewEvery is the time between two checks of the node's certificate.
const renewEvery = time.Hour

// Certificate keeps this node's certificate valid, and signed by the cluster's CA. The node signs it
// itself, with the CA's key from its data directory, so it needs neither a leader nor the cluster's state.
type Certificate struct {
	dir      *datadir.Dir
	identity *pki.Identity
	secrets  *secrets.Secrets
	logger   hclog.Logger

	mu sync.Mutex  // held while the certificate changes, until everything uses the new one
	ca *datadir.CA // the CA in the data directory, or nil if there is none

	address, addressAsName atomic.Pointer[addressCertificate] // cache the last results of forAddress
}

// addressCertificate is a certificate for an IP address, and the node's certificate that it was made from.
type addressCertificate struct {
	ip         netip.Addr
	cert, node *tls.Certificate
}

// NewCertificate returns the Certificate of a node, with the CA from its data directory.
func NewCertificate(
	dir *datadir.Dir, identity *pki.Identity, secrets *secrets.Secrets, logger hclog.Logger,
) *Certificate {
	c := &Certificate{dir: dir, identity: identity, secrets: secrets, logger: logger}
	var err error
	if c.ca, err = dir.CA(); err != nil {
		logger.Warn("cannot read the sealed key of the certificate authority: "+
			"it is written again when this node has the cluster's state", "error", err)
	}
	return c
}

// Renew renews the certificate if it is time to. A failure does not stop the node: other nodes
// accept an expired certificate, and the next check tries again. certain is as in
// pki.Identity.NeedsRenewal.
func (c *Certificate) Renew(now time.Time, certain bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.identity.NeedsRenewal(now, certain) {
		return
	}
	if err := c.sign(now); err != nil {
		c.logger.Warn("cannot renew this node's certificate yet: clients refuse it when it has expired",
			"expires", c.identity.Certificate().Leaf.NotAfter, "error", err)
	}
}

// forAddress returns a certificate for the address. It signs a new one only if the address or the node's
// certificate has changed.
func (c *Certificate) forAddress(ip netip.Addr, asName bool) (*tls.Certificate, error) {
	cache := &c.address
	if asName {
		cache = &c.addressAsName
	}
	if last := cache.Load(); last != nil && last.ip == ip && last.node == c.identity.Certificate() {
		return last.cert, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ca, err := c.openCA()
	if err != nil {
		return nil, err
	}
	cert, err := c.identity.ForAddress(ca, ip, asName)
	if err == nil {
		cache.Store(&addressCertificate{ip: ip, cert: cert, node: c.identity.Certificate()})
	}
	return cert, err
}

// openCA returns the CA in the data directory.
func (c *Certificate) openCA() (*pki.CA, error) {
	if c.ca == nil {
		return nil, fmt.Errorf("the data directory does not have the key of the certificate authority yet")
	}
	ca, err := c.secrets.OpenCA(c.ca.SealedKey, c.ca.Chain)
	if err != nil {
		return nil, fmt.Errorf("open the certificate authority: %w", err)
	}
	return ca, nil
}

// sign replaces the certificate by one that the CA in the data directory signs.
func (c *Certificate) sign(now time.Time) error {
	ca, err := c.openCA()
	if err != nil {
		return err
	}
	certs, err := c.identity.Renewed(ca, now)
	if err != nil {
		return err
	}
	if err := c.dir.SaveCertificate(certs); err != nil {
		return err
	}
	if err := c.identity.SetCertificate(certs); err != nil {
		return err
	}
	c.logger.Info("renewed this node's certificate", "expires", c.identity.Certificate().Leaf.NotAfter)
	return nil
}

// follow makes this node use the CAs in the state. It calls changed when the node gets a new certificate,
// or trusts other CAs than before.
func (c *Certificate) follow(tx *state.Tx, now time.Time, changed func()) error {
	row := tx.Authority()
	if row == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ca := &datadir.CA{SealedKey: row.GetCurrent().GetSealedKey(), Chain: secrets.Chain(row)}
	if !reflect.DeepEqual(ca, c.ca) {
		if err := c.dir.SaveCA(ca); err != nil {
			return err
		}
		c.ca = ca
	}
	trusted := state.Trusted(row)
	if !bytes.Equal(c.identity.CA(), ca.Chain[0]) {
		// Until the certificate is replaced, the node needs the CA that has signed it.
		if err := c.trust(append(trusted, c.identity.CA())); err != nil {
			return err
		}
		if err := c.sign(now); err != nil {
			return err
		}
		changed()
	}
	if c.identity.Trusts(trusted) {
		return nil
	}
	if err := c.trust(trusted); err != nil {
		return err
	}
	changed()
	return nil
}

// trust makes this node trust the CAs. It saves them first, so that a restart does not forget them.
func (c *Certificate) trust(cas [][]byte) error {
	if err := c.dir.SaveTrusted(cas); err != nil {
		return err
	}
	return c.identity.Trust(cas)
}

// Status says which CAs this node uses.
func (c *Certificate) Status() *clusterpb.NodeAuthority {
	c.mu.Lock()
	defer c.mu.Unlock()
	status := &clusterpb.NodeAuthority{Certificate: protocol.Fingerprint(c.identity.CA())}
	for _, ca := range c.identity.Trusted() {
		status.Trusted = append(status.Trusted, protocol.Fingerprint(ca))
	}
	return status
}

// run checks the certificate when the state's CAs change, and regularly, until ctx ends.
func (c *Certificate) run(
	ctx context.Context, store *state.Store, now func() (at time.Time, certain bool), changed func(),
) error {
	for {
		changes := state.NewWatchSet()
		at, certain := now()
		if err := c.follow(store.Read().Watch(changes), at, changed); err != nil {
			c.logger.Error("cannot use the cluster's certificate authority", "error", err)
		}
		c.Renew(at, certain)
		changes.WaitTimeout(ctx, renewEvery)
		if ctx.Err() != nil {
			return nil
		}
	}
}
