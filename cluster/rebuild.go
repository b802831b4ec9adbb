package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"sync"

	"waypoint/api/commandpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
	"waypoint/protocol"
)

// This file has what a restore on new machines needs of an archive. The archive must be loaded with its keyring.

// Seal seals a value for the archived state.
func (a *Archived) Seal(plaintext, aad []byte) ([]byte, error) {
	return a.keyring.Seal(plaintext, aad, ids.New())
}

// CAs returns the fingerprints of the certificate authorities that clients of the state's cluster may pin.
func (a *Archived) CAs() (fingerprints []string) {
	for _, ca := range secrets.Chain(a.Store.Read().Authority()) {
		fingerprints = append(fingerprints, protocol.Fingerprint(ca))
	}
	return fingerprints
}

// Dialer connects to a TCP address.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// FindRunning returns an address at which one of the dialers reaches a server of the archived cluster, or "".
func (a *Archived) FindRunning(ctx context.Context, dialers ...Dialer) (string, error) {
	config, err := pki.Pinned(a.About.GetClusterId(), a.CAs()...)
	if err != nil {
		return "", err
	}
	addrs := map[string]bool{}
	for _, node := range a.About.GetMembers() {
		_, port, _ := net.SplitHostPort(node.GetAddr()) // An address without a port reaches nothing.
		addrs[node.GetAddr()] = true
		for _, public := range node.GetPublicAddrs() {
			addrs[net.JoinHostPort(public, port)] = true
		}
	}
	limited, cancel := context.WithTimeout(ctx, 2*answerLimit) // A dialer may have to start ssh first.
	defer cancel()
	running := make(chan string, len(addrs)*len(dialers))
	var asking sync.WaitGroup
	for addr := range addrs {
		for _, dial := range dialers {
			asking.Go(func() {
				conn, err := dial(limited, addr)
				if err != nil {
					return
				}
				defer conn.Close()
				if tls.Client(conn, config).HandshakeContext(limited) == nil {
					running <- addr
				}
			})
		}
	}
	asking.Wait()
	close(running)
	return <-running, context.Cause(ctx)
}

// NewIdentity returns a new ID, certificate authority and gossip key for a copy of the archived cluster. With them,
// no server or client can take one of the two clusters for the other.
func (a *Archived) NewIdentity() (*commandpb.Bootstrap, error) {
	id := ids.New()
	ca, err := pki.NewCA(id, clock.Now())
	if err != nil {
		return nil, err
	}
	authority, err := secrets.SealCA(a.keyring, ca)
	if err != nil {
		return nil, err
	}
	gossipKey, err := a.Seal(random(datadir.GossipKeySize), state.SecretAAD(state.GossipKeySecret))
	if err != nil {
		return nil, err
	}
	return &commandpb.Bootstrap{
		ClusterId: id,
		Authority: authority,
		Secrets:   []*commandpb.Secret{{Name: state.GossipKeySecret, Sealed: gossipKey}},
	}, nil
}
