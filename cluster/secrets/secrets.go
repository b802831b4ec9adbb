// Package secrets seals and opens the secrets that the cluster keeps in its state:
// the CA, the gossip key and the key that others are derived from. It must not know their
// use.
package secrets

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync/atomic"

	"waypoint/api/commandpb"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/seal"
)

// The names of the secrets in the state.
const (
	gossipKey = state.GossipKeySecret
	deriveKey = state.DeriveKeySecret
)

// keySize is the size in bytes of the gossip key and of the key that others are derived from.
const keySize = 32

// New seals the secrets of a new cluster.
func New(keys *seal.Keyring, gossip, derive []byte) ([]*commandpb.Secret, error) {
	var out []*commandpb.Secret
	for name, value := range map[string][]byte{gossipKey: gossip, deriveKey: derive} {
		sealed, err := keys.Seal(value, state.SecretAAD(name), name)
		if err != nil {
			return nil, fmt.Errorf("seal %s: %w", name, err)
		}
		out = append(out, &commandpb.Secret{Name: name, Sealed: sealed})
	}
	return out, nil
}

// SealCA returns a certificate authority in the form in which the state keeps it, with its key sealed.
func SealCA(keys *seal.Keyring, ca *pki.CA) (*commandpb.CA, error) {
	key, err := ca.KeyDER()
	if err != nil {
		return nil, fmt.Errorf("encode CA key: %w", err)
	}
	sealed, err := keys.Seal(key, state.CAKeyAAD(), string(ca.DER))
	if err != nil {
		return nil, fmt.Errorf("seal CA key: %w", err)
	}
	return &commandpb.CA{Certificate: ca.DER, Cross: ca.Cross, SealedKey: sealed}, nil
}

// Secrets opens the cluster's secrets on a node. Until the node has received the
// cluster's state, its methods fail with Unavailable.
type Secrets struct {
	Store   *state.Store
	Keyring *seal.Keyring

	derive atomic.Pointer[opened] // cached, as every request for a private URL needs it
}

type opened struct{ sealed, value []byte }

// Derive returns a key of 32 bytes for a purpose, which is the same on all nodes.
func (s *Secrets) Derive(purpose string) ([]byte, error) {
	sealed := s.Store.Read().Secret(deriveKey)
	last := s.derive.Load()
	if last == nil || !bytes.Equal(last.sealed, sealed) {
		value, err := s.unseal(deriveKey, sealed)
		if err != nil {
			return nil, err
		}
		last = &opened{sealed, value}
		s.derive.Store(last)
	}
	mac := hmac.New(sha256.New, last.value)
	mac.Write([]byte(purpose))
	return mac.Sum(nil), nil
}

// GossipKey returns the key that encrypts gossip.
func (s *Secrets) GossipKey() ([]byte, error) { return s.open(gossipKey) }

// Replace returns the command that replaces a secret by a new random key: the gossip key or the key
// that others are derived from. It fails until this node uses the cluster's current root key.
func (s *Secrets) Replace(name string) (*commandpb.Command, error) {
	if id := seal.KeyOf(s.Store.Read().Secret(state.RootKeySecret)); id != "" && id != s.Keyring.IDs()[0] {
		return nil, errs.New(errs.Unavailable, "this node does not use the new root key yet")
	}
	key := make([]byte, keySize)
	rand.Read(key) // It never fails: the runtime ends the process instead.
	sealed, err := s.Keyring.Seal(key, state.SecretAAD(name), name)
	if err != nil {
		return nil, fmt.Errorf("seal a new %s: %w", name, err)
	}
	return Replacement(name, sealed), nil
}

// Replacement returns the command with which the leader replaces a secret.
func Replacement(name string, sealed []byte) *commandpb.Command {
	replace := &commandpb.SecretReplace{Name: name, Sealed: sealed}
	return &commandpb.Command{Kind: &commandpb.Command_SecretReplace{SecretReplace: replace}}
}

// CA returns the cluster's certificate authority.
func (s *Secrets) CA() (*pki.CA, error) {
	row := s.Store.Read().Authority()
	if row == nil {
		return nil, errNoState()
	}
	return s.OpenCA(row.GetCurrent().GetSealedKey(), Chain(row))
}

// OpenCA returns the certificate authority with this sealed key. The chain, in DER, begins with its
// certificate. It does not need the cluster's state.
func (s *Secrets) OpenCA(sealedKey []byte, chain [][]byte) (*pki.CA, error) {
	if sealedKey == nil {
		return nil, errNoState()
	}
	key, err := s.Keyring.Open(sealedKey, state.CAKeyAAD())
	if err != nil {
		return nil, fmt.Errorf("open CA key: %w", err)
	}
	return pki.LoadCA(chain, key)
}

// Chain returns the certificates, in DER, with which clients verify the certificates of nodes,
// whichever authority they pin. The certificate of the current authority comes first.
func Chain(row *commandpb.Authority) (chain [][]byte) {
	for _, ca := range append([]*commandpb.CA{row.GetCurrent()}, row.GetOlder()...) {
		chain = append(chain, ca.GetCertificate())
		if ca.GetCross() != nil {
			chain = append(chain, ca.GetCross())
		}
	}
	return chain
}

func errNoState() error {
	return errs.New(errs.Unavailable, "this node has not received the cluster's secrets yet")
}

func (s *Secrets) open(name string) ([]byte, error) {
	return s.unseal(name, s.Store.Read().Secret(name))
}

func (s *Secrets) unseal(name string, sealed []byte) ([]byte, error) {
	if sealed == nil {
		return nil, errNoState()
	}
	value, err := s.Keyring.Open(sealed, state.SecretAAD(name))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return value, nil
}
