// Package cluster is one node's part in a cluster. It opens the data directory and the
// network, assembles the parts from them (peers, consensus, membership) and runs them
// until the node leaves. Callers use the parts. It must not know what commands mean.
// Package rpc serves its parts to other nodes.
//
// A node that joins calls Join, which calls cluster/membership.JoinToken.Join. A node of the cluster answers in
// cluster/membership.Admission.AcceptJoin, and the new node then calls Open.
package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"

	"waypoint/api/clusterpb"
	"waypoint/cluster/authority"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/gossip"
	"waypoint/cluster/membership"
	"waypoint/cluster/peers"
	"waypoint/cluster/pki"
	"waypoint/cluster/raftnet"
	"waypoint/cluster/rootkeys"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
)

// Cluster is this node's part in the cluster.
type Cluster struct {
	Self       *clusterpb.Node // the record that this node announces; it must not change once Run is called
	Identity   *pki.Identity
	Secrets    *secrets.Secrets
	Peers      *peers.Peers
	Consensus  *consensus.Consensus
	Membership *membership.Membership
	RootKeys   *rootkeys.Keys
	Authority  *authority.Authority

	cfg         Config
	tuning      Tuning
	mark        *releaseMark
	certificate *authority.Certificate
	listener    *pki.Listener
	raft        *raftnet.Stream
	gossip      *gossip.Gossip
	cleanup     cleanup
}

// Open opens an initialized data directory, listens on the node's addresses and starts
// Raft. If the directory holds no node, the error's kind is NotFound; if it is damaged,
// the error names the file. Nothing is served before Run; a Cluster that is not run must
// be closed.
func Open(ctx context.Context, cfg Config) (*Cluster, error) {
	c := &Cluster{cfg: cfg}
	if err := c.open(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open node: %w", err), c.Close())
	}
	return c, nil
}

// open opens the parts, each after the parts that it needs.
func (c *Cluster) open(ctx context.Context) error {
	if c.cfg.Store == nil || c.cfg.FSM == nil {
		return errs.New(errs.Invalid, "a store and a state machine are needed")
	}
	dir, err := datadir.Open(c.cfg.DataDir)
	if err != nil {
		return err
	}
	c.cleanup.add("data directory", dir.Close)
	m, err := dir.Load()
	if err != nil {
		return err
	}
	saved, err := dir.Addresses()
	if err != nil {
		return err
	}
	if err := c.configure(dir, m, saved); err != nil {
		return err
	}
	if err := checkStoredRelease(dir, m.Node.Release, c.cfg.Build); err != nil {
		return err
	}
	if err := c.checkRunningReleases(ctx, saved.Peers); err != nil {
		return err
	}
	if err := c.checkNotRunning(ctx, saved); err != nil {
		return err
	}
	changes := make(membership.Changes, 1)
	if err := c.openNetwork(m.GossipKey, changes); err != nil {
		return err
	}
	c.Peers = peers.New(peers.Config{
		Identity:  c.Identity,
		Store:     c.cfg.Store,
		Gossip:    c.gossip,
		Saved:     saved,
		Ranges:    c.cfg.Build.GetRanges(),
		Dial:      c.cfg.dial,
		BootID:    c.Self.GetBootId(),
		Addr:      c.Self.GetAddr(),
		RetryJoin: c.cfg.RetryJoin,
		Probe:     c.tuning.Probe,
	})
	c.cleanup.add("peer connections", c.Peers.Close)
	c.mark = &releaseMark{dir: dir, node: m.Node}
	if err := c.markUnlessOnProbation(m.Node.Release); err != nil {
		return err
	}
	if err := c.openConsensus(dir); err != nil {
		return err
	}
	c.addMembershipAndKeys(dir, saved, m.Node.Epoch, changes)
	return nil
}

// openConsensus opens Raft's files and starts Raft.
func (c *Cluster) openConsensus(dir *datadir.Dir) (err error) {
	c.raft = raftnet.NewStream(c.Self.GetId(), c.listener.Raft(), c.Peers.DialRaft)
	// c.Membership is still nil here, but it is set before anything runs.
	awaitSearch := func(ctx context.Context) { c.Membership.AwaitSearch(ctx) }
	c.Consensus, err = consensus.Open(consensus.Config{
		NodeID:        c.Self.GetId(),
		Dir:           dir.Raft(),
		LogStore:      c.cfg.LogStore,
		Store:         c.cfg.Store,
		FSM:           c.cfg.FSM,
		Stream:        c.raft,
		Peers:         c.Peers,
		Gossip:        c.gossip,
		Tuning:        c.tuning.Consensus,
		LocalTime:     c.cfg.clock,
		Synchronized:  c.cfg.synchronized,
		Avoid:         c.isDrained,
		BeforeLeading: awaitSearch,
		OnFatal:       c.cfg.Fatal,
		Logger:        c.cfg.Logger,
	})
	if err != nil {
		return refusedLog(dir, err)
	}
	c.cleanup.add("consensus", c.Consensus.Close)
	return nil
}

// addMembershipAndKeys creates the parts that build on consensus. They register their leader tasks with it.
func (c *Cluster) addMembershipAndKeys(
	dir *datadir.Dir, saved *datadir.Addresses, epoch string, changes membership.Changes,
) {
	c.RootKeys = rootkeys.New(rootkeys.Config{
		Self:      c.Self,
		Dir:       dir,
		Secrets:   c.Secrets,
		Peer:      c.Peers.Peer,
		Consensus: c.Consensus,
		Logger:    c.cfg.Logger,
	})
	c.Authority = authority.New(authority.Config{
		NodeID:      c.Self.GetId(),
		ClusterID:   c.Identity.ClusterID,
		Certificate: c.certificate,
		Secrets:     c.Secrets,
		Peer:        c.Peers.Peer,
		Consensus:   c.Consensus,
		Changed:     c.closeUntrusted,
		Logger:      c.cfg.Logger,
	})
	c.Membership = membership.New(membership.Config{
		Self:     c.Self,
		Identity: c.Identity,
		Dir:      dir,
		Store:    c.cfg.Store,
		Gossip:   c.gossip,
		Addresses: &datadir.Addresses{
			Configured: c.cfg.configured(),
			Seeds:      saved.Seeds,
			Peers:      saved.Peers,
			Self:       datadir.Peer{ID: c.Self.GetId(), Addr: c.Self.GetAddr(), GossipAddr: c.Self.GetGossipAddr()},
		},
		Peers:     c.Peers,
		Consensus: c.Consensus,
		Secrets:   c.Secrets,
		Changes:   changes,
		Epoch:     epoch,
		Tuning:    c.tuning.Membership,
		Logger:    c.cfg.Logger,
	})
}

// configure completes the configuration from the data directory.
func (c *Cluster) configure(dir *datadir.Dir, m *datadir.Material, saved *datadir.Addresses) (err error) {
	c.cfg.setFromLastStart(saved.Configured, m.Node.Name)
	if err := c.cfg.setDefaults(); err != nil {
		return err
	}
	if c.cfg.clock == nil {
		c.cfg.clock = clock.Now
	}
	if c.cfg.synchronized == nil {
		c.cfg.synchronized = clock.Synchronized
	}
	if c.tuning, err = c.cfg.tuning(); err != nil {
		return err
	}
	key, err := pki.ParseKey(m.Key)
	if err != nil {
		return dir.Damaged("node.key", err)
	}
	c.Identity, err = pki.NewIdentity(m.Node.ClusterID, m.Node.NodeID, m.Certs, m.Trusted, key)
	if err != nil {
		return dir.Damaged("node.crt", err)
	}
	if err := c.Identity.CheckClock(c.cfg.clock()); err != nil {
		return errs.New(errs.Unavailable, "%w, and start again; nothing was changed and nothing is lost", err)
	}
	c.Secrets = &secrets.Secrets{Store: c.cfg.Store, Keyring: m.Keyring}
	c.certificate = authority.NewCertificate(dir, c.Identity, c.Secrets, c.cfg.Logger)
	c.certificate.Renew(c.cfg.clock(), false)
	return nil
}

// openNetwork listens on the node's addresses and announces them by gossip.
func (c *Cluster) openNetwork(gossipKey []byte, changes membership.Changes) (err error) {
	c.listener, err = pki.Listen(c.cfg.ListenAddr, c.Identity, c.admitRaft, c.cfg.Logger.Named("listener"))
	if err != nil {
		return err
	}
	c.cleanup.add("listener", c.listener.Close)
	addr, err := advertise(c.cfg.AdvertiseAddr, c.listener.Addr().String())
	if err != nil {
		return err
	}
	// Gossip has not bound its port yet. Port 0 still means "any", so only the host is determined here.
	gossipAddr, err := advertise(c.cfg.GossipAdvertise, c.cfg.GossipAddr)
	if err != nil {
		return err
	}
	c.gossip, err = gossip.Start(gossip.Config{
		NodeID:    c.Identity.NodeID,
		Bind:      c.cfg.GossipAddr,
		Advertise: gossipAddr,
		Key:       gossipKey,
		Profile:   c.tuning.Gossip,
		Logger:    c.cfg.Logger.Named("gossip"),
		Changed:   changes.Notify,
	})
	if err != nil {
		return err
	}
	c.cleanup.add("gossip", c.gossip.Stop)
	c.Self = &clusterpb.Node{
		Id:         c.Identity.NodeID,
		Name:       c.cfg.Name,
		Addr:       addr,
		GossipAddr: c.gossip.Addr(),
		Build:      c.cfg.Build,
		BootId:     ids.New(),
	}
	return c.gossip.Announce(c.Self)
}

// isDrained reports whether a node's clients are moved to other nodes.
func (c *Cluster) isDrained(nodeID string) bool {
	return c.cfg.Store.Read().Node(nodeID).GetDrainedAt() != nil
}

// GRPCListener returns the connections of the shared port that speak HTTP/2.
func (c *Cluster) GRPCListener() net.Listener { return c.listener.GRPC() }

// AcceptData returns the next connection on the shared port that is for data; see
// pki.Listener.
func (c *Cluster) AcceptData() (conn *tls.Conn, release func(), err error) {
	return c.listener.AcceptData()
}

// GRPCCredentials returns the credentials for a gRPC server on GRPCListener.
func (c *Cluster) GRPCCredentials() credentials.TransportCredentials { return pki.ServerCredentials() }

// Settings returns the settings of this start. Settings that were not given have their values
// from the last start.
func (c *Cluster) Settings() datadir.Configured { return c.cfg.configured() }

// CAFingerprint returns "sha256:" and the hex SHA-256 of the CA that new clients pin.
func (c *Cluster) CAFingerprint() string { return c.Authority.Fingerprint() }
