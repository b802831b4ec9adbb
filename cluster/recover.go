package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
	"waypoint/protocol"
)

// answerLimit bounds the wait for a server that may still run.
const answerLimit = 2 * time.Second

// Recovery makes a cluster of one node from the data of a stopped node whose cluster has lost
// its quorum for good. Nothing changes before Commit. A Recovery must be closed.
type Recovery struct {
	ClusterID string
	Node      string    // name of the node
	Index     uint64    // index of the newest entry in the log
	Term      uint64    // term of the newest entry
	Time      time.Time // time of the newest change
	// Removed are the other members. They are refused if they come back.
	Removed []*clusterpb.Node
	// Unconfirmed are the newest changes, which may not have been committed, as far as this node
	// knows. The recovery commits them.
	Unconfirmed []consensus.Unconfirmed

	cfg      Config
	dir      *datadir.Dir
	material *datadir.Material
	self     *clusterpb.Node // the node's record, or a new record if the node is no longer a member
	log      *consensus.Offline
	cleanup  cleanup
}

// OpenRecovery loads everything that the node in cfg.DataDir has into cfg.Store. It fails
// with the kind Conflict if this node or another node of the cluster is running, or if this node
// has never received the state.
func OpenRecovery(ctx context.Context, cfg Config) (*Recovery, error) {
	r := &Recovery{cfg: cfg}
	if err := r.open(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Recovery) open(ctx context.Context) (err error) {
	if r.dir, err = openStopped(r.cfg.DataDir); err != nil {
		return err
	}
	r.cleanup.add("data directory", r.dir.Close)
	if r.material, err = r.dir.LoadForRecovery(); err != nil {
		return err
	}
	saved, err := r.dir.Addresses()
	if err != nil {
		return err
	}
	r.cfg.setFromLastStart(saved.Configured, r.material.Node.Name)
	if err := r.cfg.setDefaults(); err != nil {
		return err
	}
	if err := checkStoredRelease(r.dir, r.material.Node.Release, r.cfg.Build); err != nil {
		return err
	}
	log, err := r.cfg.newLog(r.dir)
	if err != nil {
		return err
	}
	if r.log, err = consensus.OpenOffline(log, r.cfg.FSM); err != nil {
		return refusedLog(r.dir, err)
	}
	r.cleanup.add("Raft log", r.log.Close)
	if err := r.plan(); err != nil {
		return err
	}
	addrs := addrsOf(r.Removed)
	for _, peer := range saved.Peers {
		addrs = append(addrs, peer.Addr)
	}
	return checkNoneRuns(ctx, &r.cfg, r.ClusterID, r.material.Certs[1:], addrs)
}

// plan fills in what Commit will do.
func (r *Recovery) plan() error {
	tx := r.cfg.Store.Read()
	meta := tx.Meta()
	if meta.ClusterID == "" {
		return errs.New(errs.Conflict, "data directory %s has never received the cluster's state: recover another node",
			r.dir.Path())
	}
	r.ClusterID = meta.ClusterID
	r.Node = r.material.Node.Name
	r.Time = meta.Time
	r.Index = r.log.Index
	r.Term = r.log.Term
	r.Unconfirmed = r.log.Unconfirmed
	r.self = r.cfg.newNode(r.material.Node.NodeID)
	interrupted, err := r.dir.Pending()
	if err != nil {
		return err
	}
	for _, node := range tx.Nodes() {
		// An interrupted recovery may have given this node a new ID already.
		isSelf := node.GetId() == r.material.Node.NodeID || interrupted != nil && node.GetId() == interrupted.NodeID
		if isSelf {
			r.self = proto.CloneOf(node)
			continue
		}
		r.Removed = append(r.Removed, node)
	}
	return nil
}

func addrsOf(nodes []*clusterpb.Node) (addrs []string) {
	for _, node := range nodes {
		addrs = append(addrs, node.GetAddr())
	}
	return addrs
}

// checkNoneRuns fails with the kind Conflict if a server of the cluster runs at one of the
// addresses. The cluster may then be healthy or already recovered, and an older state
// would replace it.
func checkNoneRuns(ctx context.Context, cfg *Config, clusterID string, authorities [][]byte, addrs []string) error {
	// All known authorities are pinned, because another node may use a newer or an older one.
	var pins []string
	for _, ca := range authorities {
		pins = append(pins, protocol.Fingerprint(ca))
	}
	config, err := pki.Pinned(clusterID, pins...)
	if err != nil {
		return err
	}
	running := make(chan string, len(addrs))
	var asking sync.WaitGroup
	for _, addr := range addrs {
		asking.Go(func() {
			if addr != "" && answers(ctx, cfg, addr, config) {
				running <- addr
			}
		})
	}
	asking.Wait()
	select {
	case addr := <-running:
		return errs.New(errs.Conflict, "a server of this cluster is running at %s: "+
			"if the cluster works or was recovered already, "+
			"join it with an empty data directory (\"waypoint server join-token\"); "+
			"otherwise stop that server, and recover the one with the newest data", addr)
	default:
		return nil
	}
}

// answers reports whether a server of the cluster runs at the address.
func answers(ctx context.Context, cfg *Config, addr string, config *tls.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	conn, err := cfg.dial(addr, answerLimit)
	if err != nil {
		return false
	}
	defer conn.Close()
	return tls.Client(conn, config).HandshakeContext(ctx) == nil
}

// Commit recovers the cluster. The node gets a new id, so that no former Raft peer can reach
// it. If Commit is interrupted, the node does not start until it is recovered again.
func (r *Recovery) Commit() error {
	sealed := &secrets.Secrets{Store: r.cfg.Store, Keyring: r.material.Keyring}
	authority, err := sealed.CA()
	if err != nil {
		return fmt.Errorf("open the secrets of the cluster with the root keyring: %w", err)
	}
	m := *r.material
	meta := r.cfg.Store.Meta()
	now := clock.Later(clock.Now(), meta.Time)
	m.Node.NodeID = ids.New()
	m.Node.Epoch = nextEpoch(meta, now)
	m.Trusted = state.Trusted(r.cfg.Store.Read().Authority())
	r.self.Id = m.Node.NodeID
	r.self.BootId = ""
	if err := certify(authority, &m, r.self, clock.Now()); err != nil {
		return err
	}
	entry, err := recoverEntry(r.self, m.Node.Epoch, now)
	if err != nil {
		return err
	}
	addrs, err := r.dir.Addresses()
	if err != nil {
		return err
	}
	addrs.Self.ID = m.Node.NodeID
	addrs.Peers = nil
	addrs.Seeds = nil
	if err := r.dir.BeginRecovery(m.Node.NodeID); err != nil {
		return err
	}
	if err := r.log.Recover(m.Node.NodeID, entry); err != nil {
		return err
	}
	if err := r.dir.SaveAddresses(addrs); err != nil {
		return err
	}
	return r.dir.Save(&m)
}

// Close unlocks the data directory.
func (r *Recovery) Close() error { return r.cleanup.run() }

// recoverEntry returns the log entry that makes node the only member.
func recoverEntry(node *clusterpb.Node, epoch string, now time.Time) ([]byte, error) {
	command := &commandpb.Command{
		RequestId: ids.At(now),
		TokenId:   commandpb.NodeTokenID(node.GetId()),
		Kind:      &commandpb.Command_Recover{Recover: &commandpb.Recover{Epoch: epoch, Node: node}},
	}
	entry, err := proto.Marshal(&commandpb.Entry{Time: now.UnixNano(), Commands: []*commandpb.Command{command}})
	if err != nil {
		return nil, fmt.Errorf("encode recovery: %w", err)
	}
	return entry, nil
}

// nextEpoch returns an epoch that is newer than the state's epoch, even if a clock was ahead back then.
func nextEpoch(meta state.Meta, now time.Time) string {
	if last, err := ids.Time(meta.Epoch); err == nil {
		now = clock.Later(now, last.Add(time.Millisecond))
	}
	return ids.At(now)
}
