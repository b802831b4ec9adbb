package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/internal/backoff"
)

// askAgainAfter is how long a swarm gets to tell surplus tasks to end. The swarm tries that only once for each change
// of the service, and fails if a task changes at that moment, as a starting task does.
const askAgainAfter = 2 * time.Second

// Resize changes the number of replicas, and waits until the surplus tasks have ended. It also gives the service the
// labels in s.Spec, and ends what Restrict has begun.
func (s *Service) Resize(ctx context.Context, replicas int) error {
	keepsTasks, err := s.resize(ctx, replicas)
	if err != nil || !keepsTasks {
		return err
	}
	return s.replaceForgotten(ctx, replicas)
}

// replaceForgotten replaces the tasks that have waited for a node since before the last change of the service. The
// swarm's scheduler drops such a task from its queue, so it does not start when a node can take it again
// (https://github.com/moby/moby/issues/53722).
func (s *Service) replaceForgotten(ctx context.Context, replicas int) error {
	current, err := s.Engine.Managers.ServiceInspect(ctx, s.ID)
	if err != nil {
		return errs.New(errs.Unavailable, "inspect service %s: %w", s.Spec.Name, err)
	}
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return err
	}
	placed, hasForgotten := 0, false
	for _, t := range tasks {
		switch {
		case !TaskStays(t):
		case t.NodeID != "":
			placed++
		case t.CreatedAt.Before(current.UpdatedAt):
			hasForgotten = true
		}
	}
	if !hasForgotten {
		return nil
	}
	// The swarm removes the tasks without a node first, so the running ones stay.
	_, shrinkErr := s.resize(ctx, min(placed, replicas))
	// A canceled job must not leave the service smaller.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), electionTimeout)
	defer cancel()
	_, growErr := s.resize(ctx, replicas)
	return errors.Join(shrinkErr, growErr)
}

// resize makes the change for Resize, and waits for it. It reports whether earlier tasks outlast the change.
func (s *Service) resize(ctx context.Context, replicas int) (keepsTasks bool, err error) {
	change := func(spec *swarm.ServiceSpec) {
		wasStopped := replicasOf(spec) == 0
		wasRestricted := spec.Labels[LabelMoving] != ""
		// When the placement changes, the swarm itself replaces the tasks that have no node.
		keepsTasks = !wasStopped && !wasRestricted && replicas > 0
		count := uint64(replicas)
		if wasRestricted {
			Restriction{}.applyTo(spec)
		}
		spec.Labels = maps.Clone(s.Spec.Labels)
		delete(spec.Labels, LabelMoving)
		spec.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &count}}
		if wasStopped && replicas > 0 {
			// The services of release 0.2 do not require their volumes. They are changed only while they are stopped,
			// because the change would restart running tasks.
			RequireVolumes(spec)
		}
	}
	// Visitors may be waiting for the next version, and the swarm has no events for tasks.
	pause := backoff.New(50*time.Millisecond, 100*time.Millisecond)
	var askedAt time.Time
	mustAsk := true
	for {
		if mustAsk {
			err := s.Engine.Managers.ChangeService(ctx, s.ID, change)
			if errdefs.IsNotFound(err) && replicas == 0 {
				return false, nil
			}
			if err != nil {
				return false, errs.New(errs.Unavailable, "change service %s to %d instances: %w", s.Spec.Name, replicas, err)
			}
			askedAt = time.Now()
		}
		unfinished, staying, err := s.countUnfinished(ctx)
		if err != nil || unfinished <= replicas {
			return keepsTasks, err
		}
		mustAsk = staying > replicas && time.Since(askedAt) > askAgainAfter
		if pause.Wait(ctx) != nil {
			return false, errs.New(errs.Canceled, "wait until %d instances of service %s have ended: %w",
				unfinished-replicas, s.Spec.Name, context.Cause(ctx))
		}
	}
}

// countUnfinished returns the number of tasks that have not ended, and how many of these tasks the swarm has not told
// to end. Tasks on machines that are down or given up do not count, because nobody knows when they end.
func (s *Service) countUnfinished(ctx context.Context) (unfinished, staying int, err error) {
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return 0, 0, err
	}
	nodes, err := s.Engine.Managers.Nodes(ctx)
	if err != nil {
		return 0, 0, err
	}
	down := map[string]bool{}
	for _, n := range nodes {
		down[n.ID] = n.Status.State == swarm.NodeStateDown || s.hasLeft(n)
	}
	for _, t := range tasks {
		neverStarts := t.NodeID == "" && t.DesiredState == swarm.TaskStateShutdown
		if TaskEnded(&t) || down[t.NodeID] || neverStarts {
			continue
		}
		unfinished++
		if TaskStays(t) {
			staying++
		}
	}
	return unfinished, staying, nil
}

// hasLeft reports whether the cluster has moved the service away from a machine that has failed. An app that stays
// there, as one with a plain volume does, must still end before its successor starts.
func (s *Service) hasLeft(n swarm.Node) bool {
	placement := s.Spec.TaskTemplate.Placement
	if n.Spec.Labels[LabelLost] == "" || placement == nil || s.PinnedNode() != "" {
		return false
	}

	hasMoved := func(volume string) bool { return n.Spec.Labels[writerLabel+volume] == "" }
	if volumes := s.Copies(); len(volumes) > 0 {
		return slices.ContainsFunc(volumes, hasMoved)
	}
	return slices.Contains(placement.Constraints, NotOnLostNodes)
}
