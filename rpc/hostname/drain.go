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
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/names"
)

// answerTime is how long another node may take to answer after protocol.DrainTimeout.
const answerTime = 2 * time.Second

// Edge is this node's URL service.
type Edge interface {
	// URL returns the URL of a host.
	URL(host string) string
	// Ticket returns a URL that opens a private host.
	Ticket(host string) (string, error)
	// DrainRequests waits until no requests are left, for at most protocol.DrainTimeout, and
	// returns how many are left.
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
		return nil, errs.New(errs.NotFound, "deployment %q does not exist: see \"waypoint deployment list\"", names.Short(req.GetDeploymentId()))
	case tx.ServingDeployment(d.GetApp()).GetId() == d.GetId():
		return nil, errs.New(errs.Conflict, "v%d serves the app, so its requests do not end: release another deployment first", d.GetSequence())
	}
	bounded, cancel := context.WithTimeout(ctx, protocol.DrainTimeout)
	defer cancel()
	left := s.drainNodes(ctx, tx, &nodepb.DrainRequest{DeploymentId: d.GetId(), Epoch: tx.Meta().Epoch, Index: tx.Meta().Index})
	s.awaitRuns(bounded, d)
	return &hostnamepb.DrainResponse{Requests: left}, ctx.Err()
}

// awaitRuns waits until no scheduled command runs in a deployment, or ctx ends.
func (s *Service) awaitRuns(ctx context.Context, d *deploymentpb.Deployment) {
	inside := func(run *schedulepb.Run) bool { return run.GetDeploymentSequence() == d.GetSequence() }
	for {
		changes := state.NewWatchSet()
		if !slices.ContainsFunc(s.cfg.State.ReadLocal(ctx).Watch(changes).ActiveRuns(d.GetApp(), ""), inside) || changes.Wait(ctx) != nil {
			return
		}
	}
}

// DrainInstance waits until no node has requests at an instance. The state keeps new ones
// away from one that restarts. For one that is stopping, this call does: the platform that
// stops it may not wait until the state has changed.
func (s *Service) DrainInstance(ctx context.Context, instance *deploymentpb.Instance, stopping bool) {
	tx := s.cfg.State.ReadLocal(ctx)
	ask := &nodepb.DrainRequest{InstanceId: instance.GetId(), Stopping: stopping}
	if !stopping {
		ask.Epoch, ask.Index = tx.Meta().Epoch, tx.Meta().Index
	}
	if left := s.drainNodes(ctx, tx, ask); left > 0 {
		s.cfg.Logger.Warn("an instance ends or restarts although it has requests", "instance", instance.GetId(), "requests", left)
	}
}

// drainNodes asks all nodes to drain, and returns how many requests are left.
func (s *Service) drainNodes(ctx context.Context, tx *state.Tx, ask *nodepb.DrainRequest) uint32 {
	var left atomic.Uint32
	group := task.NewGroup(ctx)
	for _, node := range tx.Nodes() {
		group.Go("", func(ctx context.Context) error {
			n, err := s.drainNode(ctx, node.GetId(), ask)
			if err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot ask a node whether it has drained instances", "node", node.GetName(), "error", err)
			}
			left.Add(n)
			return nil // its clients have lost their requests too
		})
	}
	_ = group.Wait() // no function fails
	return left.Load()
}

func (s *Service) drainNode(ctx context.Context, nodeID string, req *nodepb.DrainRequest) (uint32, error) {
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
