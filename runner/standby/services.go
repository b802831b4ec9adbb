package standby

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"waypoint/api/runnerpb"
	"waypoint/runner/engine"
	"waypoint/runner/images"
)

// These are the limits of the lists in a runnerpb.ServiceReport.
const (
	maxReported = 256
	maxAddrs    = 16
)

// lookAtServices has the images of all services kept, also of those that are stopped and wait for a rollback. Each
// manager keeps all of them, so the images last as long as the swarm does, and no machine must count copies.
func (s *Standby) lookAtServices(ctx context.Context) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	nodes, err := e.Managers.Nodes(ctx)
	if errdefs.IsUnavailable(err) { // The engine is not a manager.
		s.cfg.Registry.Keep(images.Needs{})
		s.setReport(&runnerpb.ServiceReport{})
		return nil
	}
	if err != nil {
		return err
	}
	services, err := e.Services(ctx, nil)
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(service *engine.Service) bool { return ownerOf(service) == "" })
	slices.SortFunc(services, func(a, b *engine.Service) int {
		return cmp.Or(cmp.Compare(ownerOf(a), ownerOf(b)), cmp.Compare(a.ID, b.ID))
	})
	needs := images.Needs{Helpers: helpers(nodes)}
	for _, service := range services {
		needs.Images = append(needs.Images, images.Need{Name: imageOf(service), Owner: ownerOf(service)})
	}
	needs.Images = slices.Compact(needs.Images)
	s.setReport(describe(services, s.overdue(s.cfg.Registry.Keep(needs))))
	return s.rescue(ctx, services)
}

// ownerOf returns the ID of a service's deployment or database, or "" if it has neither.
func ownerOf(s *engine.Service) string {
	return cmp.Or(s.Spec.Labels[engine.LabelDeployment], s.Spec.Labels[engine.LabelDatabase])
}

func imageOf(s *engine.Service) string { return s.Spec.TaskTemplate.ContainerSpec.Image }

// helpers returns the workers that are up, if the swarm has only one manager.
func helpers(nodes []swarm.Node) []string {
	var workers []string
	managers := 0
	for _, node := range nodes {
		if node.Spec.Role == swarm.NodeRoleManager {
			managers++
		} else if node.Status.State == swarm.NodeStateReady {
			workers = append(workers, node.ID)
		}
	}
	if managers > 1 {
		return nil
	}
	slices.Sort(workers)
	return workers
}

// overdue returns the missing images that are worth a report. The image of a new deployment gets one round to arrive,
// because its push has put it on two machines, and each report is a write to the cluster.
func (s *Standby) overdue(missing []string) []string {
	before := s.wasMissing
	s.wasMissing = missing
	if !s.Report().GetComplete() {
		return missing
	}
	return slices.DeleteFunc(slices.Clone(missing), func(image string) bool { return !slices.Contains(before, image) })
}

// describe returns the report about services that are sorted by their owners.
func describe(services []*engine.Service, missingImages []string) *runnerpb.ServiceReport {
	report := &runnerpb.ServiceReport{}
	var missing []string
	for _, service := range services {
		if slices.Contains(missingImages, imageOf(service)) {
			missing = append(missing, ownerOf(service))
		}
		addrs := engine.FixedServers(&service.Spec)
		if len(addrs) > 0 && len(report.GetFixedServers()) < maxReported {
			fixed := &runnerpb.FixedServers{DeploymentId: ownerOf(service), ServerAddrs: addrs[:min(len(addrs), maxAddrs)]}
			report.FixedServers = append(report.FixedServers, fixed)
		}
	}
	missing = slices.Compact(missing)
	report.Complete = len(missing) <= maxReported
	report.MissingImages = missing[:min(len(missing), maxReported)]
	return report
}

func (s *Standby) setReport(report *runnerpb.ServiceReport) {
	before := s.report.Swap(report)
	if !proto.Equal(before, report) {
		s.cfg.OnReport()
	}
}
