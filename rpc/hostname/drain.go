package hostname

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/api/schedulepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/names"
)

// staleProxyTime is how long a proxy may finish its requests before it restarts because its backend has moved. Those
// for the backend hang on the old address, and all new requests wait meanwhile.
const staleProxyTime = 3 * time.Second

// answerTime is how long another node may take to answer after protocol.DrainTimeout.
const answerTime = 2 * time.Second

// Edge is this node's URL service.
type Edge interface {
	// ShownURL returns the URL of a host, or "" if no URL leads there from the user's machine.
	ShownURL(host string) string
	// Ticket returns a URL that opens a private host.
	Ticket(host string) (string, error)
	// DrainRequests waits until no requests are left, for at most protocol.DrainTimeout, and
	// returns how many requests are left.
	DrainRequests(ctx context.Context, req *nodepb.DrainRequest) (uint32, error)
}

// Drain waits until no node has requests at the instances of a deployment, and they have no scheduled runs.
func (s *Service) Drain(ctx context.Context, req *hostnamepb.DrainRequest) (*hostnamepb.DrainResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	d := tx.Deployment(req.GetDeploymentId())
	switch {
	case d == nil:
		return nil, errs.New(errs.NotFound,
			"deployment %q does not exist: see \"waypoint deployment list\"", names.Short(req.GetDeploymentId()))
	case tx.ServingDeployment(d.GetApp()).GetId() == d.GetId():
		return nil, errs.New(errs.Conflict,
			"v%d serves the app, so its requests do not end: release another deployment first", d.GetSequence())
	}
	bounded, cancel := context.WithTimeout(ctx, protocol.DrainTimeout)
	defer cancel()
	request := &nodepb.DrainRequest{DeploymentId: d.GetId(), Epoch: tx.Meta().Epoch, Index: tx.Meta().Index}
	left := s.awaitRequests(ctx, tx, request)
	s.awaitRuns(bounded, d)
	return &hostnamepb.DrainResponse{Requests: left}, ctx.Err()
}

// awaitRuns waits until no scheduled command runs in a deployment, or ctx ends.
func (s *Service) awaitRuns(ctx context.Context, d *deploymentpb.Deployment) {
	inDeployment := func(run *schedulepb.Run) bool { return run.GetDeploymentSequence() == d.GetSequence() }
	for {
		changes := state.NewWatchSet()
		runs := s.cfg.State.ReadLocal(ctx).Watch(changes).ActiveRuns(d.GetApp(), "")
		if !slices.ContainsFunc(runs, inDeployment) {
			return
		}
		if changes.Wait(ctx) != nil {
			return
		}
	}
}

// DrainInstance waits until no node has requests at an instance. If the instance restarts, the state
// keeps new requests away from it. If it is stopping, this call keeps them away, because the platform that
// stops the instance may not wait until the state has changed.
func (s *Service) DrainInstance(ctx context.Context, instance *deploymentpb.Instance, stopping bool) {
	tx := s.cfg.State.ReadLocal(ctx)
	req := &nodepb.DrainRequest{InstanceId: instance.GetId(), Stopping: stopping}
	if !stopping {
		req.Epoch = tx.Meta().Epoch
		req.Index = tx.Meta().Index
	}
	movedAt := tx.For(access.Everything()).Deployment(instance.GetDeploymentId()).GetBackendMovedAt()
	if !stopping && instance.GetChildSince().AsTime().Before(movedAt.AsTime()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, staleProxyTime)
		defer cancel()
	}
	if left := s.awaitRequests(ctx, tx, req); left > 0 {
		s.cfg.Logger.Warn("an instance ends or restarts although it has requests",
			"instance", instance.GetId(), "requests", left)
	}
}

// awaitRequests asks all nodes to wait for their open requests, and returns how many requests are left.
func (s *Service) awaitRequests(ctx context.Context, tx *state.Tx, req *nodepb.DrainRequest) uint32 {
	var left atomic.Uint32
	group := task.NewGroup(ctx)
	for _, node := range tx.Nodes() {
		group.Go("", func(ctx context.Context) error {
			n, err := s.awaitRequestsOn(ctx, node.GetId(), req)
			if err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot ask a node whether it has drained instances",
					"node", node.GetName(), "error", err)
			}
			left.Add(n)
			return nil // If the node cannot be reached, its clients have lost their requests anyway.
		})
	}
	_ = group.Wait() // The functions above never fail.
	return left.Load()
}

func (s *Service) awaitRequestsOn(ctx context.Context, nodeID string, req *nodepb.DrainRequest) (uint32, error) {
	if nodeID == s.cfg.NodeID {
		return s.cfg.Edge.DrainRequests(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, protocol.DrainTimeout+answerTime)
	defer cancel()
	conn, err := s.cfg.Peer(nodeID)
	if err != nil {
		return 0, err
	}
	answer, err := nodepb.NewNodeServiceClient(conn).Drain(ctx, req)
	return answer.GetRequests(), errs.FromStatus(err)
}
