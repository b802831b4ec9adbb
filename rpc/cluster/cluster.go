// Package cluster lists the cluster's members and what they talk to, adds, drains and
// removes nodes, and transfers leadership. It checks requests; the work is done by the
// parts of the running node.
package cluster

import (
	"context"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

const (
	defaultLifetime = time.Hour
	minLifetime     = time.Minute
	maxLifetime     = 30 * 24 * time.Hour

	// maxUses of a join token is far more than a cluster has servers, and keeps the token's row small.
	maxUses = 100
)

// Roster lists the members.
type Roster interface {
	// Refresh brings the health of the members up to date, if there is a leader.
	Refresh(ctx context.Context)
	// Members returns all members as this node sees them, sorted by name.
	Members() []*clusterpb.Member
	// RaftPeers returns Raft's configuration as this node sees it.
	RaftPeers() (*clusterpb.RaftPeersResponse, error)
}

// Admission adds nodes.
type Admission interface {
	// CreateJoinToken creates a token for new nodes. The same request id
	// results in the same token.
	CreateJoinToken(
		ctx context.Context, requestID, tokenID string, lifetime time.Duration, uses uint32, secretHash []byte,
	) (*clusterpb.CreateJoinTokenResponse, error)
	// AcceptJoin checks a join token and issues the new node's certificate.
	AcceptJoin(ctx context.Context, req *clusterpb.JoinRequest) (*clusterpb.JoinResponse, error)
}

// Removal removes nodes.
type Removal interface {
	// RemoveNode ends a node's membership and returns the index of that command. It fails with
	// KIND_CONFLICT if no quorum would be left. Repeating it with the same request id does no
	// harm.
	RemoveNode(ctx context.Context, req *nodepb.RemoveNodeRequest) (uint64, error)
}

// Config holds the dependencies of the service.
type Config struct {
	State      *call.State
	NodeID     string
	Roster     Roster
	Admission  Admission
	Removal    Removal
	Leadership Leadership
	Clock      Clock
	Probation  Probation
	Now        func() time.Time // the cluster's time
	// Status describes this node.
	Status func() *nodepb.StatusResponse
	// Peer returns a connection to another node.
	Peer func(nodeID string) (grpc.ClientConnInterface, error)
	// Archive writes an archive of this node's state.
	Archive func(w io.Writer) error
	// RootKeys returns the ids of the keys that this node has.
	RootKeys func() []string
	// TempFile makes an empty file for an archive that is received. The caller must remove the file.
	TempFile func() (*os.File, error)
	// FreeMemory returns how many more bytes this node can keep in memory.
	FreeMemory func() int64
	Logger     hclog.Logger
}

// Service answers for package waypoint.cluster.
type Service struct {
	clusterpb.UnimplementedClusterServer
	cfg      Config
	archives chan struct{} // holds a value for each archive that is being sent
	restores chan struct{} // holds a value while an archive is restored, which keeps a second state in memory
}

// New returns the service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, archives: make(chan struct{}, maxArchives), restores: make(chan struct{}, 1)}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { clusterpb.RegisterClusterServer(r, s) }

// Members lists the nodes as this node sees them, so it works without a leader.
func (s *Service) Members(ctx context.Context, req *clusterpb.MembersRequest) (*clusterpb.MembersResponse, error) {
	s.cfg.Roster.Refresh(ctx)
	members := s.cfg.Roster.Members()
	if req.GetStatus() {
		up := slices.DeleteFunc(slices.Clone(members), isDown)
		answers := s.statuses(ctx, up)
		for _, m := range up {
			answer := answers[m.GetNode().GetId()]
			m.Archives = answer.GetArchives()
			m.AppliedIndex = answer.GetAppliedIndex()
			m.Instances = answer.GetInstances()
			m.Runners = answer.GetRunners()
			m.Logs = answer.GetLogs()
			m.FailedDnsNames = answer.GetDnsProvider().GetFailedNames()
		}
	}
	return &clusterpb.MembersResponse{
		Members:           members,
		ActiveNodeVersion: s.cfg.State.ReadLocal(ctx).Meta().NodeVersion,
		FailureTolerance:  new(int32(clusterpb.QuorumOf(members).Spare())),
	}, nil
}

func isDown(m *clusterpb.Member) bool { return !m.Responds() }

// RaftPeers shows Raft's configuration and progress as this node sees them.
func (s *Service) RaftPeers(ctx context.Context, _ *clusterpb.RaftPeersRequest) (*clusterpb.RaftPeersResponse, error) {
	s.cfg.Roster.Refresh(ctx)
	return s.cfg.Roster.RaftPeers()
}

// CreateJoinToken creates a token with which new nodes can join.
func (s *Service) CreateJoinToken(
	ctx context.Context, req *clusterpb.CreateJoinTokenRequest,
) (*clusterpb.CreateJoinTokenResponse, error) {
	lifetime := defaultLifetime
	if req.GetLifetime() != nil {
		lifetime = req.GetLifetime().AsDuration()
	}
	if lifetime < minLifetime || lifetime > maxLifetime {
		return nil, errs.New(errs.Invalid,
			"the join token's lifetime %s is out of range: give %s to 30 days", lifetime, minLifetime)
	}
	if err := checkUses(req.GetUses()); err != nil {
		return nil, err
	}

	info := call.From(ctx)
	return s.cfg.Admission.CreateJoinToken(ctx, info.RequestID, info.TokenID, lifetime, req.GetUses(), req.GetSecretHash())
}

func checkUses(uses uint32) error {
	if uses > maxUses {
		return errs.New(errs.Invalid, "a join token cannot have %d uses: give 1 to %d", uses, maxUses)
	}
	return nil
}

// RemoveNode ends a node's membership. The id of a node that is not a member any more is
// accepted: the call may be a retry.
func (s *Service) RemoveNode(
	ctx context.Context, req *clusterpb.RemoveNodeRequest,
) (*clusterpb.RemoveNodeResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	node, err := findNode(tx, req.GetNode())
	if err != nil {
		if _, malformed := ids.Time(req.GetNode()); malformed != nil {
			return nil, err
		}
		node = &clusterpb.Node{Id: req.GetNode()}
	}
	info := call.From(ctx)
	index, err := s.cfg.Removal.RemoveNode(ctx, &nodepb.RemoveNodeRequest{
		NodeId:      node.GetId(),
		Force:       req.GetForce(),
		Compromised: req.GetCompromised(),
		RequestId:   info.RequestID,
		TokenId:     info.TokenID,
	})
	if err != nil {
		return nil, err
	}
	info.Observe(index)
	return &clusterpb.RemoveNodeResponse{Node: node}, nil
}

// Join adds a node that holds a join token. Anyone may call it: the token's secret is in
// the request.
func (s *Service) Join(ctx context.Context, req *clusterpb.JoinRequest) (*clusterpb.JoinResponse, error) {
	if err := checkJoin(req); err != nil {
		return nil, err
	}
	return s.cfg.Admission.AcceptJoin(ctx, req)
}

func checkJoin(req *clusterpb.JoinRequest) error {
	const next = "join with the token that \"waypoint server join-token\" prints"
	switch {
	case req.GetTokenId() == "" || len(req.GetSecret()) == 0:
		return errs.New(errs.Invalid, "the join request carries no token: %s", next)
	case len(req.GetCsr()) == 0:
		return errs.New(errs.Invalid, "the join request carries no certificate request: %s", next)
	case req.GetNode().GetId() == "":
		return errs.New(errs.Invalid, "the join request names no node id: %s", next)
	}
	return names.Check("node", req.GetNode().GetName())
}
