package node

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
	"waypoint/rpc/serve"
)

// Callers is what the node's server knows of its callers.
type Callers interface {
	Callers() (list []serve.Caller, since time.Time, complete bool)
	UserStreams() []serve.UserStream
}

var _ Callers = (*serve.Server)(nil)

// Attached counts the processes of one kind that are connected to this node.
type Attached interface{ Attached() int }

// Local describes this node to the others, and to its own services.
type Local struct {
	Store     *state.Store
	Callers   Callers
	Instances Attached
	Runners   Attached
	Archives  func() *clusterpb.ArchiveStatus
	DNS       func() *nodepb.DNSProviderStatus
	Authority func() *clusterpb.NodeAuthority
	Visited   func() bool // see nodepb.StatusResponse
	Vitals    func() *nodepb.Vitals
	UnusedFor func(context.Context, *nodepb.UseRequest) ([]int64, error)
	Look      func(context.Context, *runnerpb.Look) *runnerpb.Looked
	OnQueue   func(*nodepb.Queue)
	Logs      func() *clusterpb.LogStatus // may be nil
}

// Status returns the node's status.
func (l Local) Status() *nodepb.StatusResponse {
	_, index := l.Store.Index()
	callers, since, complete := l.Callers.Callers()
	status := &nodepb.StatusResponse{
		AppliedIndex:      index,
		Instances:         uint32(l.Instances.Attached()),
		Runners:           uint32(l.Runners.Attached()),
		CallersSince:      timestamppb.New(since),
		CallersIncomplete: !complete,
		Archives:          l.Archives(),
		DnsProvider:       l.DNS(),
		Authority:         l.Authority(),
		Visited:           l.Visited(),
	}
	if l.Logs != nil {
		status.Logs = l.Logs()
	}
	for _, c := range callers {
		status.Callers = append(status.Callers, &clusterpb.CommandLine{
			User:     c.User,
			Program:  c.Program,
			Ca:       c.CA,
			LastSeen: timestamppb.New(c.LastSeen),
			Build:    &versionpb.Build{Release: c.Release, Ranges: c.Ranges},
		})
	}
	for _, s := range l.Callers.UserStreams() {
		status.Streams = append(status.Streams, &clusterpb.UserStream{
			User:     s.User,
			Method:   s.Method,
			OpenedAt: timestamppb.New(s.Opened),
		})
	}
	return status
}

// Status describes this node.
func (s *Service) Status(ctx context.Context, req *nodepb.StatusRequest) (*nodepb.StatusResponse, error) {
	if req.GetUse() != nil {
		unused, err := s.cfg.Local.UnusedFor(ctx, req.GetUse())
		return &nodepb.StatusResponse{UnusedFor: unused}, err
	}
	if req.GetLook() != nil {
		return &nodepb.StatusResponse{Looked: s.cfg.Local.Look(ctx, req.GetLook())}, nil
	}
	if req.GetQueue() != nil {
		s.cfg.Local.OnQueue(req.GetQueue())
		return &nodepb.StatusResponse{}, nil
	}
	status := s.cfg.Local.Status()
	if req.GetVitals() {
		status.Vitals = s.cfg.Local.Vitals()
	}
	return status, nil
}

// TransferLeader transfers leadership from this node.
func (s *Service) TransferLeader(
	_ context.Context, req *nodepb.TransferLeaderRequest,
) (*nodepb.TransferLeaderResponse, error) {
	if err := s.cfg.Leadership.TransferAsLeader(req.GetTo()); err != nil {
		return nil, err
	}
	return &nodepb.TransferLeaderResponse{}, nil
}

// ProbeURL says whether the URL service of a member answers this node.
func (s *Service) ProbeURL(ctx context.Context, req *nodepb.ProbeURLRequest) (*nodepb.ProbeURLResponse, error) {
	node := s.cfg.Local.Store.Read().Node(req.GetNodeId())
	if node.GetUrlAddr() == "" {
		return nil, errs.New(errs.NotFound,
			"probe: this node knows of no URL service of node %q", names.Short(req.GetNodeId()))
	}
	if err := s.cfg.ProbeURL(ctx, node); err != nil {
		return &nodepb.ProbeURLResponse{Error: err.Error()}, nil
	}
	return &nodepb.ProbeURLResponse{}, nil
}
