// Package rootkeys keeps the root keyring the same on all nodes, and replaces the key that
// seals. The keys are never in the cluster's state: nodes send them to each other. It must not
// know what the sealed values are for.
//
// Keys.distribute ensures that a root key encrypts nothing before all nodes have the key.
package rootkeys

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/seal"
)

// askLimit bounds a call to another node.
const askLimit = 5 * time.Second

// Config is what the keyring of a node depends on.
type Config struct {
	Self      *clusterpb.Node
	Dir       *datadir.Dir
	Secrets   *secrets.Secrets
	Peer      func(nodeID string) (grpc.ClientConnInterface, error)
	Consensus *consensus.Consensus
	Logger    hclog.Logger
}

// Keys is the root keyring of this node.
type Keys struct {
	cfg    Config
	change sync.Mutex // held while the keyring changes, until it is saved
}

// New registers the leader task with consensus, which must not run yet.
func New(cfg Config) *Keys {
	k := &Keys{cfg: cfg}
	cfg.Consensus.WhileLeader("root keys", k.lead)
	return k
}

// Run makes this node seal with the key that the cluster uses, from when ready is closed until ctx ends.
func (k *Keys) Run(ctx context.Context, ready <-chan struct{}) error {
	// Until ready is closed, the state may name an older key than the keyring.
	select {
	case <-ready:
	case <-ctx.Done():
		return nil
	}
	for {
		changes := state.NewWatchSet()
		if err := k.follow(k.cfg.Secrets.Store.Read().Watch(changes)); err != nil {
			k.cfg.Logger.Error("this node lacks a root key, and cannot open the secrets that are sealed with it: "+
				"import the keyring of another node with \"waypoint operator keyring import\"", "error", err)
		}
		if changes.Wait(ctx) != nil {
			return nil
		}
	}
}

// follow makes this node seal with the key that the state names.
func (k *Keys) follow(tx *state.Tx) error {
	id := seal.KeyOf(tx.Secret(state.RootKeySecret))
	if id == "" || id == k.cfg.Secrets.Keyring.IDs()[0] {
		return nil
	}
	k.change.Lock()
	defer k.change.Unlock()
	if err := k.cfg.Secrets.Keyring.Use(id); err != nil {
		return err
	}
	return k.cfg.Dir.SaveKeyring(k.cfg.Secrets.Keyring)
}

// add adds keys and saves them before it returns.
func (k *Keys) add(keyring []byte) error {
	added, err := seal.Parse(keyring)
	if err != nil {
		return errs.New(errs.Invalid, "%w", err)
	}
	k.change.Lock()
	defer k.change.Unlock()
	k.cfg.Secrets.Keyring.Add(added)
	if err := k.cfg.Dir.SaveKeyring(k.cfg.Secrets.Keyring); err != nil {
		return errs.New(errs.Internal, "save the root keyring: %w", err)
	}
	return nil
}

// Answer handles a request about root keys from another node, or from a program on this node's host.
func (k *Keys) Answer(ctx context.Context, req *nodepb.RootKeysRequest) (*nodepb.RootKeysResponse, error) {
	if len(req.GetKeyring()) > 0 {
		if err := k.add(req.GetKeyring()); err != nil {
			return nil, err
		}
	}
	if req.GetReplace() {
		_, err := k.cfg.Consensus.Apply(ctx, &commandpb.Command{
			RequestId: ids.At(k.cfg.Consensus.Clock.Now()),
			TokenId:   commandpb.NodeTokenID(k.cfg.Self.GetId()),
			Kind:      &commandpb.Command_RootKeyReplace{RootKeyReplace: &commandpb.RootKeyReplace{}},
		})
		if err != nil {
			return nil, err
		}
	}
	tx := k.cfg.Secrets.Store.Read()
	own := &nodepb.NodeKeys{NodeId: k.cfg.Self.GetId(), Name: k.cfg.Self.GetName(), Keys: k.cfg.Secrets.Keyring.IDs()}
	resp := &nodepb.RootKeysResponse{
		Nodes:     []*nodepb.NodeKeys{own},
		Replacing: tx.SecretRow(state.RootKeySecret).GetReplace(),
	}
	if req.GetAll() {
		resp.Nodes = k.ask(ctx, tx.Nodes(), req.GetKeyring())
	}
	return resp, nil
}

// ask sends the keys in keyring to all these nodes, and returns the IDs of the keys that each node then has.
func (k *Keys) ask(ctx context.Context, nodes []*clusterpb.Node, keyring []byte) []*nodepb.NodeKeys {
	all := make([]*nodepb.NodeKeys, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		all[i] = &nodepb.NodeKeys{NodeId: node.GetId(), Name: node.GetName()}
		if node.GetId() == k.cfg.Self.GetId() {
			all[i].Keys = k.cfg.Secrets.Keyring.IDs()
			continue
		}
		asking.Go(func() {
			var err error
			if all[i].Keys, err = k.askOne(ctx, node.GetId(), keyring); err != nil {
				all[i].Error = err.Error()
			}
		})
	}
	asking.Wait()
	return all
}

func (k *Keys) askOne(ctx context.Context, nodeID string, keyring []byte) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	conn, err := k.cfg.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	resp, err := nodepb.NewNodeServiceClient(conn).RootKeys(ctx, &nodepb.RootKeysRequest{Keyring: keyring})
	if err != nil {
		return nil, errs.FromStatus(err)
	}
	if len(resp.GetNodes()) != 1 {
		return nil, fmt.Errorf("%d answers instead of 1", len(resp.GetNodes()))
	}
	return resp.GetNodes()[0].GetKeys(), nil
}
