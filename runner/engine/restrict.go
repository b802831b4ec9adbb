package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/internal/pace"
)

// avoidConstraint begins the placement constraint that keeps a service off one node.
const avoidConstraint = "node.id!="

// NotOnLostNodes is the placement constraint that keeps a service off the nodes with LabelLost.
const NotOnLostNodes = "node.labels." + LabelLost + "!=true"

// Restriction says where a service may have tasks while its instances move. A change of it restarts no task on the
// nodes that it allows.
type Restriction struct {
	// Avoid has the IDs of the nodes on which the swarm stops the service's tasks, and starts none.
	Avoid []string
	// OnePerNode keeps the swarm from starting a task on a node that has one already.
	OnePerNode bool
}

// Restrict gives a service a restriction and a number of replicas, and marks it with LabelMoving until the next
// Resize. It does not wait for the tasks.
func (s *Service) Restrict(ctx context.Context, r Restriction, replicas int) error {
	err := s.Engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
		count := uint64(replicas)
		spec.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &count}}
		spec.Labels[LabelMoving] = "true"
		spec.UpdateConfig = updateAllAtOnce()
		r.applyTo(spec)
	})
	if err != nil {
		return errs.New(errs.Unavailable, "move the instances of service %s: %w", s.Spec.Name, err)
	}
	return nil
}

// StartAvoiding starts one instance of a stopped service, on another machine than the named one if any can take it. The
// name may be empty.
//
// The swarm has no such preference, and would choose the machine with the fewest tasks. So a constraint excludes that
// machine until the task has a node.
func StartAvoiding(ctx context.Context, s *Service, host string) error {
	if host == "" {
		return s.Resize(ctx, 1)
	}
	nodes, err := s.Engine.Managers.Nodes(ctx)
	if err != nil {
		return err
	}

	if avoided := NodeNamed(nodes, host); avoided != nil {
		if err := s.Restrict(ctx, Restriction{Avoid: []string{avoided.ID}}, 1); err != nil {
			return err
		}
		s.awaitScheduler(ctx)
	}

	// A canceled job must not leave the constraint, which could keep the app from failing over.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), electionTimeout)
	defer cancel()
	return s.Resize(ctx, 1)
}

// awaitScheduler waits for a short time until a task of the service has a node, or the swarm has found none for it.
func (s *Service) awaitScheduler(ctx context.Context) {
	const limit = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	isDecided := func(t swarm.Task) bool { return TaskStays(t) && (t.NodeID != "" || t.Status.Err != "") }
	for range pace.Attempts(ctx, 30*time.Millisecond) {
		tasks, err := s.Tasks(ctx)
		if err != nil || slices.ContainsFunc(tasks, isDecided) {
			return
		}
	}
}

// HaltService stops a service's tasks until the next Resize, and waits for those on one machine. The swarm keeps their
// containers as the history of the service, whereas it removes those that Stop ends.
func HaltService(ctx context.Context, s *Service, host string) error {
	nodes, err := s.Engine.Managers.Nodes(ctx)
	if err != nil {
		return err
	}
	var everywhere Restriction
	for _, node := range nodes {
		everywhere.Avoid = append(everywhere.Avoid, node.ID)
	}
	awaited := NodeNamed(nodes, host)
	if awaited == nil {
		return errs.New(errs.Conflict, "the swarm has no machine %s", host)
	}
	if err := s.Restrict(ctx, everywhere, s.Replicas()); err != nil {
		return err
	}

	runsThere := func(t swarm.Task) bool { return t.NodeID == awaited.ID && !TaskEnded(&t) }
	for range pace.Backoff(ctx, 50*time.Millisecond, 200*time.Millisecond) {
		tasks, err := s.Tasks(ctx)
		if err != nil || !slices.ContainsFunc(tasks, runsThere) {
			return err
		}
	}
	return errs.New(errs.Canceled, "wait until service %s has stopped: %w", s.Spec.Name, context.Cause(ctx))
}

// updateAllAtOnce returns the setting with which the swarm replaces all outdated tasks together. By default it replaces
// one task after the other, and would wait forever for a first replacement that cannot start.
func updateAllAtOnce() *swarm.UpdateConfig {
	return &swarm.UpdateConfig{
		Parallelism:   0,
		FailureAction: swarm.UpdateFailureActionContinue,
		Order:         swarm.UpdateOrderStopFirst,
	}
}

// applyTo replaces the restriction that a service has.
func (r Restriction) applyTo(spec *swarm.ServiceSpec) {
	if spec.TaskTemplate.Placement == nil {
		spec.TaskTemplate.Placement = &swarm.Placement{}
	}
	placement := spec.TaskTemplate.Placement
	avoids := func(constraint string) bool { return strings.HasPrefix(constraint, avoidConstraint) }
	placement.Constraints = slices.DeleteFunc(placement.Constraints, avoids)
	for _, node := range r.Avoid {
		placement.Constraints = append(placement.Constraints, avoidConstraint+node)
	}
	placement.MaxReplicas = 0
	if r.OnePerNode {
		placement.MaxReplicas = 1
	}
}

// AvoidLostNodes makes the swarm replace the service's tasks on a node as soon as that node gets LabelLost. It restarts
// no task on other nodes.
func (s *Service) AvoidLostNodes(ctx context.Context) error {
	avoids := func(spec *swarm.ServiceSpec) bool {
		return spec.TaskTemplate.Placement != nil && slices.Contains(spec.TaskTemplate.Placement.Constraints, NotOnLostNodes)
	}
	if avoids(&s.Spec) {
		return nil
	}
	err := s.Engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
		if spec.TaskTemplate.Placement == nil {
			spec.TaskTemplate.Placement = &swarm.Placement{}
		}
		if !avoids(spec) {
			spec.TaskTemplate.Placement.Constraints = append(spec.TaskTemplate.Placement.Constraints, NotOnLostNodes)
		}
	})
	if err != nil {
		return errs.New(errs.Unavailable, "keep service %s off lost machines: %w", s.Spec.Name, err)
	}
	return nil
}
