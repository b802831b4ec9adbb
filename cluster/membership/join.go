package membership

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/peers"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/ids"
	"waypoint/internal/seal"
	"waypoint/protocol"
)

const (
	// joinLimit bounds the call to one address of a join token.
	joinLimit = 15 * time.Second
	// joinPatience is how long a join is repeated while a server answers that it is unavailable. That is the case during
	// an election, and while a server that has just joined catches up.
	joinPatience = time.Minute
)

// Join asks the servers at the token's addresses in turn to add node to the cluster, each only
// after it has proved to belong to the token's cluster. It returns what the new node must save: first
// the addresses, and last the material, which completes the data directory. Join chooses the node's id.
// A join that was interrupted and is run again with the same token continues as the same node.
func (t *JoinToken) Join(
	ctx context.Context, dir *datadir.Dir, node *clusterpb.Node, logger hclog.Logger,
) (*datadir.Material, *datadir.Addresses, error) {
	nodeID, key, err := joinIdentity(dir, t.TokenID)
	if err != nil {
		return nil, nil, err
	}
	csr, err := pki.Request(key)
	if err != nil {
		return nil, nil, err
	}
	node = proto.CloneOf(node)
	node.Id = nodeID
	req := &clusterpb.JoinRequest{TokenId: t.TokenID, Secret: t.Secret, Csr: csr, Node: node}
	resp, err := t.request(ctx, req, logger)
	if err != nil {
		return nil, nil, err
	}
	m, err := t.checkResponse(resp, nodeID, key)
	if err != nil {
		return nil, nil, err
	}
	m.Node.Name = node.GetName()
	return m, &datadir.Addresses{Seeds: t.Addrs, Peers: peers.Without(resp.GetNodes(), nodeID)}, nil
}

// joinIdentity returns the new node's id and key: those of an interrupted join
// with the same token if there was one, since the cluster may have listed that
// node already.
func joinIdentity(dir *datadir.Dir, tokenID string) (string, *ecdsa.PrivateKey, error) {
	pending, err := dir.Pending()
	if err != nil {
		return "", nil, err
	}
	if pending != nil && pending.Operation == "join" && pending.TokenID == tokenID {
		if der, err := dir.PendingKey(); err == nil {
			if key, err := pki.ParseKey(der); err == nil {
				return pending.NodeID, key, nil
			}
		}
	}
	key, err := pki.NewKey()
	if err != nil {
		return "", nil, fmt.Errorf("create node key: %w", err)
	}
	der, err := pki.MarshalKey(key)
	if err != nil {
		return "", nil, fmt.Errorf("create node key: %w", err)
	}
	nodeID := ids.New()
	if err := dir.Begin(datadir.Pending{Operation: "join", NodeID: nodeID, TokenID: tokenID}); err != nil {
		return "", nil, err
	}
	return nodeID, key, dir.SaveKey(der)
}

// request tries the token's addresses until a server accepts or refuses the join.
func (t *JoinToken) request(
	ctx context.Context, req *clusterpb.JoinRequest, logger hclog.Logger,
) (*clusterpb.JoinResponse, error) {
	tlsConfig, err := pki.Pinned(t.ClusterID, t.Fingerprint)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read join token: %w", err)
	}
	ctx = metadata.AppendToOutgoingContext(ctx,
		protocol.HeaderRanges, protocol.EncodeRanges(req.GetNode().GetBuild().GetRanges()),
		protocol.HeaderRequestID, ids.New())
	began, pause := time.Now(), backoff.New(250*time.Millisecond, 4*time.Second)
	for {
		resp, retry, err := t.tryEachAddress(ctx, credentials.NewTLS(tlsConfig), req, logger)
		if !retry || time.Since(began) > joinPatience || pause.Wait(ctx) != nil {
			return resp, err
		}
	}
}

// tryEachAddress asks each server at most once. retry is true if none has decided, and one has answered that it is
// unavailable.
func (t *JoinToken) tryEachAddress(
	ctx context.Context, creds credentials.TransportCredentials, req *clusterpb.JoinRequest, logger hclog.Logger,
) (resp *clusterpb.JoinResponse, retry bool, err error) {
	var failed []string
	for _, addr := range t.Addrs {
		resp, err := requestFrom(ctx, addr, creds, req)
		answered := errs.Answered(err)
		err = errs.FromStatus(err)
		switch errs.KindOf(err) {
		case 0:
			return resp, false, nil
		case errs.Unauthenticated, errs.PermissionDenied, errs.Invalid, errs.AlreadyExists,
			errs.Conflict, errs.Protocol, errs.NotFound:
			return nil, false, err
		case errs.Unavailable:
			retry = retry || answered
		}
		logger.Warn("cannot join through this server", "addr", addr, "error", err)
		failed = append(failed, addr+": "+err.Error())
		if ctx.Err() != nil {
			break
		}
	}
	return nil, retry, errs.New(errs.Unavailable, "cannot reach a server of the join token: %s", strings.Join(failed, "; "))
}

func requestFrom(
	ctx context.Context, addr string, creds credentials.TransportCredentials, req *clusterpb.JoinRequest,
) (*clusterpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		}))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return clusterpb.NewClusterClient(conn).Join(ctx, req)
}

// checkResponse checks that the cluster's response is consistent before any of it is
// saved.
func (t *JoinToken) checkResponse(
	resp *clusterpb.JoinResponse, nodeID string, key *ecdsa.PrivateKey,
) (*datadir.Material, error) {
	if resp.GetClusterId() != t.ClusterID {
		return nil, errs.New(errs.Internal, "the server answered for cluster %s, the token is for %s",
			resp.GetClusterId(), t.ClusterID)
	}
	if _, err := pki.NewIdentity(t.ClusterID, nodeID, resp.GetCertificates(), resp.GetTrusted(), key); err != nil {
		return nil, fmt.Errorf("check the server's answer: %w", err)
	}
	keyring, err := seal.Parse(resp.GetRootKeyring())
	if err != nil {
		return nil, fmt.Errorf("check the server's answer: %w", err)
	}
	if n := len(resp.GetGossipKey()); n != datadir.GossipKeySize {
		return nil, errs.New(errs.Internal, "the server sent a gossip key of %d bytes instead of %d",
			n, datadir.GossipKeySize)
	}
	der, err := pki.MarshalKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode node key: %w", err)
	}
	return &datadir.Material{
		Node:      datadir.Node{ClusterID: t.ClusterID, NodeID: nodeID, Epoch: resp.GetEpoch()},
		Key:       der,
		Certs:     resp.GetCertificates(),
		Trusted:   resp.GetTrusted(),
		Keyring:   keyring,
		GossipKey: resp.GetGossipKey(),
	}, nil
}
