package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/api/versionpb"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// bootSlack is how long before its runner a machine that boots may have started its containers.
const bootSlack = 2 * time.Minute

// sightings says when the runner has last known servers to be up.
type sightings struct {
	earliest time.Time // stands in for the servers that were never seen
	last     map[string]time.Time
}

func newSightings(started time.Time) sightings {
	return sightings{earliest: started.Add(-bootSlack), last: map[string]time.Time{}}
}

// latest returns the last time at which any of the servers was up.
func (s sightings) latest(addrs []string) time.Time {
	latest := s.earliest
	for _, addr := range addrs {
		if s.last[addr].After(latest) {
			latest = s.last[addr]
		}
	}
	return latest
}

// rescue gives today's servers to the services from before release 0.4 of which no instance can have found a server.
// That restarts their instances, so a service is left alone while any of them may be at work.
func (s *Standby) rescue(ctx context.Context, services []*engine.Service) error {
	services = slices.DeleteFunc(slices.Clone(services), func(service *engine.Service) bool {
		// A relay leads only to the servers of its day, and a task must not be interrupted.
		isTask := service.Spec.Labels[engine.LabelLifetime] == string(plugin.Task)
		return engine.FixedServers(&service.Spec) == nil || engine.HasRelay(&service.Spec) || isTask
	})
	if len(services) == 0 {
		return nil
	}
	// This call comes first, because it fails on a server that is cut off, to which all others seem down.
	all, err := s.askServers(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	version, err := versionpb.NewVersionClient(s.cfg.Cluster.Conn()).Get(ctx, &versionpb.GetRequest{})
	if err != nil {
		return fmt.Errorf("ask which servers are up: %w", err)
	}
	up := version.GetServers()
	if len(up) <= len(all)/2 {
		return nil // The server has yet to hear of the others.
	}
	for _, addr := range up {
		s.sightings.last[addr] = time.Now()
	}
	isUp := func(addr string) bool { return slices.Contains(up, addr) }
	for _, service := range services {
		if !slices.ContainsFunc(engine.FixedServers(&service.Spec), isUp) {
			err = errors.Join(err, s.rescueIfStranded(ctx, service, all))
		}
	}
	return err
}

// rescueIfStranded is rescue for a service whose servers are all down.
func (s *Standby) rescueIfStranded(ctx context.Context, service *engine.Service, servers []string) error {
	known := engine.FixedServers(&service.Spec)
	tasks, err := service.Tasks(ctx)
	if err != nil || !isStranded(tasks, s.sightings.latest(known)) {
		return err
	}
	s.cfg.Logger.Info("restarting a service with today's servers, because it knows none that is up",
		"service", service.Spec.Name, "known", known)
	// Other managers may make the same change, which then restarts nothing.
	err = service.Engine.Managers.ChangeService(ctx, service.ID, func(spec *swarm.ServiceSpec) {
		engine.SetFixedServers(spec, servers)
	})
	if err != nil {
		return fmt.Errorf("give service %s the addresses of the servers: %w", service.Spec.Name, err)
	}
	return nil
}

// isStranded reports whether a service has tasks on machines, and all of them were made after its servers were last up.
// An older task has learned of the other servers.
func isStranded(tasks []swarm.Task, serversLastUp time.Time) bool {
	found := false
	for _, t := range tasks {
		if t.DesiredState != swarm.TaskStateRunning || t.NodeID == "" || engine.TaskEnded(&t) {
			continue
		}
		if !t.CreatedAt.After(serversLastUp) {
			return false
		}
		found = true
	}
	return found
}
