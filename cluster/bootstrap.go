package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
	"waypoint/internal/seal"
	"waypoint/internal/token"
	"waypoint/protocol"
)

const (
	// deriveKeySize is the size of the key that others are derived from, in bytes.
	deriveKeySize = 32
	// earliest is the start of 2025, in unix seconds. A clock that is behind it is wrong.
	earliest = 1735689600
)

// Bootstrapped holds the facts about a new cluster for its operator.
type Bootstrapped struct {
	ClusterID     string
	NodeID        string
	CAFingerprint string // "sha256:<hex>"
	UserToken     string // shown once; it is stored nowhere
}

// Bootstrap creates a new cluster of one node in an empty data directory: CA, keys,
// certificate, and a Raft log whose first command is Bootstrap. After an interruption
// it starts from the beginning. A directory that holds a node is refused with the kind
// AlreadyExists.
func Bootstrap(ctx context.Context, cfg Config) (*Bootstrapped, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	now := clock.Now()
	if now.Unix() < earliest {
		return nil, errs.New(errs.Unavailable, "bootstrap: this machine's clock says %s: "+
			"set it first, because the cluster's certificates get their dates from it",
			now.UTC().Format(time.DateTime))
	}
	dir, err := datadir.Create(cfg.DataDir)
	if err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	out, err := create(ctx, &cfg, dir, now)
	if err := errors.Join(err, dir.Close()); err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	return out, nil
}

// create creates the cluster in dir.
func create(ctx context.Context, cfg *Config, dir *datadir.Dir, now time.Time) (*Bootstrapped, error) {
	clusterID := ids.At(now)
	nodeID := ids.At(now)
	if err := dir.Begin(datadir.Pending{Operation: "bootstrap", NodeID: nodeID}); err != nil {
		return nil, err
	}
	ca, err := pki.NewCA(clusterID, now)
	if err != nil {
		return nil, err
	}
	m := &datadir.Material{
		Node:      datadir.Node{ClusterID: clusterID, NodeID: nodeID, Name: cfg.Name, Epoch: ids.At(now)},
		Trusted:   [][]byte{ca.DER},
		Keyring:   seal.New(),
		GossipKey: random(datadir.GossipKeySize),
	}
	node := cfg.newNode(nodeID)
	if err := certify(ca, m, node, now); err != nil {
		return nil, err
	}
	secret := token.New()
	user := &authpb.Token{
		Id:          ids.At(now),
		Kind:        authpb.TokenKind_TOKEN_KIND_USER,
		Subject:     "admin",
		Description: "created when the cluster was bootstrapped",
		CreatedAt:   timestamppb.New(now),
		CreatedBy:   "bootstrap",
		SecretHash:  secret.Hash(),
	}
	cmd, err := bootstrapCommand(cfg, m, ca, node, user)
	if err != nil {
		return nil, err
	}
	entry, err := proto.Marshal(&commandpb.Entry{Time: now.UnixNano(), Commands: []*commandpb.Command{cmd}})
	if err != nil {
		return nil, fmt.Errorf("encode bootstrap command: %w", err)
	}
	log, err := cfg.newLog(dir)
	if err != nil {
		return nil, err
	}
	if err := consensus.Bootstrap(log, nodeID, entry); err != nil {
		return nil, err
	}
	if err := dir.SaveAddresses(&datadir.Addresses{Configured: cfg.configured()}); err != nil {
		return nil, err
	}
	// Saving the key material is what makes the directory a node.
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := dir.Save(m); err != nil {
		return nil, err
	}
	return &Bootstrapped{
		ClusterID:     clusterID,
		NodeID:        nodeID,
		CAFingerprint: protocol.Fingerprint(ca.DER),
		UserToken:     secret.Text(user.Id),
	}, nil
}

// certify creates the key and certificate of a cluster's first node. It stores them in m, and their hash
// and serial number in the node's record.
func certify(ca *pki.CA, m *datadir.Material, node *clusterpb.Node, now time.Time) error {
	key, err := pki.NewKey()
	if err != nil {
		return fmt.Errorf("create node key: %w", err)
	}
	if m.Key, err = pki.MarshalKey(key); err != nil {
		return fmt.Errorf("create node key: %w", err)
	}
	if node.KeyHash, err = pki.KeyHash(&key.PublicKey); err != nil {
		return fmt.Errorf("create node key: %w", err)
	}
	number := pki.Serial([]byte(m.Node.NodeID))
	m.Certs, err = ca.Sign(&key.PublicKey, m.Node.ClusterID, m.Node.NodeID, number, now)
	node.Serial = number.Text(16)
	return err
}

func bootstrapCommand(
	cfg *Config, m *datadir.Material, ca *pki.CA, node *clusterpb.Node, user *authpb.Token,
) (*commandpb.Command, error) {
	sealed, err := secrets.New(m.Keyring, m.GossipKey, random(deriveKeySize))
	if err != nil {
		return nil, err
	}
	authority, err := secrets.SealCA(m.Keyring, ca)
	if err != nil {
		return nil, err
	}
	return &commandpb.Command{
		RequestId: ids.At(clock.Now()),
		TokenId:   commandpb.NodeTokenID(node.Id),
		Kind: &commandpb.Command_Bootstrap{Bootstrap: &commandpb.Bootstrap{
			ClusterId:   m.Node.ClusterID,
			Epoch:       m.Node.Epoch,
			Node:        node,
			Token:       user,
			Secrets:     sealed,
			Authority:   authority,
			NodeVersion: cfg.Build.GetRanges().GetNode().GetCurrent(),
		}},
	}, nil
}

// newNode returns the row of a node that has not run yet.
func (c *Config) newNode(id string) *clusterpb.Node {
	return &clusterpb.Node{Id: id, Name: c.Name, Addr: c.AdvertiseAddr, GossipAddr: c.GossipAdvertise, Build: c.Build}
}

func (c *Config) newLog(dir *datadir.Dir) (consensus.NewLog, error) {
	tuning, err := c.tuning()
	return consensus.NewLog{Dir: dir.Raft(), LogStore: c.LogStore, Tuning: tuning.Consensus, Logger: c.Logger}, err
}

func random(size int) []byte {
	b := make([]byte, size)
	rand.Read(b) // It never fails: the runtime ends the process instead.
	return b
}
