// Package version serves the one method that answers callers of any protocol
// version: it returns this node's release and protocol versions, and to
// authenticated callers also the addresses of the other nodes.
package version

import (
	"context"

	"google.golang.org/grpc"

	"waypoint/api/versionpb"
	"waypoint/rpc/call"
	"waypoint/version"
)

// Config holds the dependencies of the service.
type Config struct {
	State   *call.State
	NodeID  string
	Servers func() []string // addresses of all members
	// HearsLeader tells about this moment, and IsCutOff about the last seconds. Both may be nil.
	HearsLeader, IsCutOff func() bool
}

// Service answers for package waypoint.version.
type Service struct {
	versionpb.UnimplementedVersionServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { versionpb.RegisterVersionServer(r, s) }

// Get returns this node's release and protocol versions. It reads local state
// only.
func (s *Service) Get(ctx context.Context, _ *versionpb.GetRequest) (*versionpb.GetResponse, error) {
	tx := s.cfg.State.ReadLocal(ctx)
	reply := &versionpb.GetResponse{
		Build:     version.Build(),
		ClusterId: tx.Meta().ClusterID,
		NodeId:    s.cfg.NodeID,
		Drained:   tx.Node(s.cfg.NodeID).GetDrainedAt() != nil,
	}
	// Clients of every release leave a drained node.
	if s.cfg.IsCutOff != nil && s.cfg.IsCutOff() {
		reply.Drained = true
	}
	reply.Leaderless = s.cfg.HearsLeader != nil && !s.cfg.HearsLeader()

	if call.From(ctx).HasValidToken {
		reply.Servers = s.cfg.Servers()
	}
	return reply, nil
}
