package cluster

import (
	"crypto/tls"
	"fmt"

	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/internal/seal"
)

// Initialized reports whether a data directory holds a node.
func Initialized(dataDir string) bool { return datadir.Initialized(dataDir) }

// ExportKeyring writes the root keyring of a node to a file that only its owner can read.
func ExportKeyring(dataDir, path string) error {
	m, _, err := datadir.Peek(dataDir)
	if err != nil {
		return fmt.Errorf("read the root keyring: %w", err)
	}
	return m.Keyring.Save(path)
}

// KeyringIDs returns the ids of the keys in a file with a root keyring. The key that seals new values comes first.
func KeyringIDs(path string) ([]string, error) {
	keys, err := seal.Load(path)
	if err != nil {
		return nil, err
	}
	return keys.IDs(), nil
}

// LocalCredentials returns the TLS configuration and the address with which a
// program on a node's host calls that node with the node's identity. It needs
// read access to the data directory, and works while the node runs.
func LocalCredentials(dataDir string) (*tls.Config, string, error) {
	m, addrs, err := datadir.Peek(dataDir)
	if err != nil {
		return nil, "", fmt.Errorf("read node credentials: %w", err)
	}
	key, err := pki.ParseKey(m.Key)
	if err != nil {
		return nil, "", fmt.Errorf("read node credentials: %w", err)
	}
	identity, err := pki.NewIdentity(m.Node.ClusterID, m.Node.NodeID, m.Certs, m.Trusted, key)
	if err != nil {
		return nil, "", fmt.Errorf("read node credentials: %w", err)
	}
	if addrs.Self.Addr == "" {
		return nil, "", errs.New(errs.Conflict, "the node of %s has never run: start it first", dataDir)
	}
	return identity.Client(m.Node.NodeID, pki.ALPNGRPC), addrs.Self.Addr, nil
}
