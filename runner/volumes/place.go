package volumes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const (
	// placeLimit is how long a placement waits for the apps. Afterward requests go to whichever of them are ready.
	placeLimit = 45 * time.Second
	// placeInterval is the pause between two looks at the volumes and their apps. The swarm has no events for tasks.
	placeInterval = 100 * time.Millisecond
	// After a slow look, the pause is placeBackoff times as long as that, up to slowPlaceInterval. The looks of several
	// jobs would otherwise keep a busy Docker from starting the apps.
	placeBackoff      = 8
	slowPlaceInterval = time.Second
)

// SettledFunc reports whether there is no more reason to wait for a deployment whose tasks run on a machine: its
// instances there are ready, or keep failing.
type SettledFunc func(ctx context.Context, deployment, host string) (bool, error)

// placement is one run of Place.
type placement struct {
	*Copies
	engine  *engine.Engine
	settled SettledFunc

	volumes  map[string]*copiespb.Volume // the volumes that were read last, by ID
	nodes    map[string]*swarm.Node      // the nodes that have the labels, by the IDs of the volumes
	revived  map[string]bool             // the IDs of the services that this job has started again
	finished map[string]bool             // the services that are ready, by their ID and that of their node
}

// Place sends the apps of the workspace to the writers of their volumes, waits until they are ready, and tells the
// cluster so. It returns a message for users. The engine of this machine must be a manager.
//
// Place can run beside other jobs of the workspace, because it never changes how many instances a service has.
func (c *Copies) Place(ctx context.Context, settled SettledFunc) (string, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	p := &placement{Copies: c, engine: e, settled: settled, revived: map[string]bool{}, finished: map[string]bool{}}
	var deadline time.Time
	for {
		began := time.Now()

		// The volumes are read each time, because those that move together do not arrive at the same moment.
		p.nodes, err = e.Managers.LabelWriters(ctx, p.writers)
		if err != nil {
			return "", err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(placeLimit) // The swarm may have needed long to elect a leader.
		}
		waiting, err := p.waiting(ctx)
		if err != nil {
			waiting = []string{"an answer (" + err.Error() + ")"}
		}
		if len(waiting) == 0 || time.Now().After(deadline) {
			return p.record(ctx, waiting)
		}

		pause := min(max(placeInterval, placeBackoff*time.Since(began)), slowPlaceInterval)
		if task.Sleep(ctx, pause) != nil {
			return "", errs.New(errs.Canceled, "wait for %s: %w", strings.Join(waiting, ", "), context.Cause(ctx))
		}
	}
}

// writers reads the volumes, and returns the writers of those that can be mounted.
func (p *placement) writers(ctx context.Context) (map[string]string, error) {
	all, err := p.list(ctx)
	if err != nil {
		return nil, err
	}
	p.volumes = map[string]*copiespb.Volume{}
	writers := map[string]string{}
	for _, v := range all {
		p.volumes[v.GetId()] = v
		// A volume may have stayed behind on a machine that was removed, and whose node has left the swarm.
		if canBeMounted(v) && v.Holder(v.GetWriter()) != nil {
			writers[v.GetId()] = v.GetWriter()
		}
	}
	return writers, nil
}

// waiting describes the volumes and the apps that are not ready yet.
func (p *placement) waiting(ctx context.Context) ([]string, error) {
	isStarting := func(id string) bool { return p.volumes[id].GetPhase() == copiespb.Volume_PHASE_STARTING }
	labels := engine.WorkspaceLabels(plugin.App{Project: p.Project, Workspace: p.Workspace})
	services, err := p.engine.Services(ctx, labels)
	if err != nil {
		return nil, err
	}
	var waiting []string
	for id, v := range p.volumes {
		mountsIt := func(s *engine.Service) bool { return s.Replicas() > 0 && slices.Contains(s.Copies(), id) }
		isArriving := v.GetPhase() == copiespb.Volume_PHASE_OPENING && v.GetGeneration() > 1
		if isArriving && slices.ContainsFunc(services, mountsIt) {
			waiting = append(waiting, "volume "+v.GetName())
		}
	}
	for _, s := range services {
		if s.Replicas() == 0 || !slices.ContainsFunc(s.Copies(), isStarting) {
			continue
		}
		ready, err := p.start(ctx, s)
		if err != nil {
			return nil, err
		}
		if !ready {
			waiting = append(waiting, describeService(s))
		}
	}
	slices.Sort(waiting)
	return waiting, nil
}

func describeService(s *engine.Service) string {
	return s.Spec.Labels[engine.LabelApp] + " v" + s.Spec.Labels[engine.LabelVersion]
}

// start sees to it that a service starts on the writer of its volumes, and reports whether it is ready there.
//
// The swarm does most of that by itself. It rejects the tasks on a node that has lost the label, even if that node is
// dead and still counts as ready, and it keeps replacing tasks that fail for lack of their volume. But it does not
// replace a task whose restart policy forbids that, as after a clean stop by the old writer.
func (p *placement) start(ctx context.Context, s *engine.Service) (ready bool, err error) {
	volumeIDs := s.Copies()
	node := p.nodes[volumeIDs[0]]
	isElsewhere := func(id string) bool { return p.nodes[id] == nil || p.nodes[id].ID != node.ID }
	hasStayed := func(id string) bool { return p.volumes[id].GetPhase() == copiespb.Volume_PHASE_ACTIVE }
	if node == nil || slices.ContainsFunc(volumeIDs, isElsewhere) {
		// Another volume of the service is still on its way, unless this is an older version whose volume has stayed
		// behind. Such a version cannot start, so nobody waits for it.
		return slices.ContainsFunc(volumeIDs, hasStayed), nil
	}
	if p.finished[s.ID+node.ID] {
		return true, nil
	}
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return false, err
	}
	if engine.IsOver(s, tasks) {
		return true, nil
	}
	if s.GivenUp(tasks) {
		if p.revived[s.ID] {
			return hasEndedOn(tasks, node.ID, s.Spec.TaskTemplate.ForceUpdate), nil
		}
		fmt.Fprintf(p.Output, "start %s again, which its restart policy has left stopped\n", describeService(s))
		return false, p.revive(ctx, s)
	}
	if !p.revived[s.ID] && engine.FailedElsewhere(s, tasks, node.ID) {
		return false, p.revive(ctx, s)
	}
	running := 0
	for _, t := range tasks {
		if t.NodeID == node.ID && t.DesiredState == swarm.TaskStateRunning && t.Status.State == swarm.TaskStateRunning {
			running++
		}
	}
	if running < s.Replicas() {
		return false, nil
	}
	ready, err = p.settled(ctx, s.Spec.Labels[engine.LabelDeployment], node.Description.Hostname)
	if ready {
		p.finished[s.ID+node.ID] = true
		fmt.Fprintf(p.Output, "%s runs on %s\n", describeService(s), node.Description.Hostname)
	}
	return ready, err
}

func (p *placement) revive(ctx context.Context, s *engine.Service) error {
	err := s.Revive(ctx)
	p.revived[s.ID] = err == nil
	return err
}

// hasEndedOn reports whether a task from after a service's last forced update has ended on a node.
func hasEndedOn(tasks []swarm.Task, node string, forceUpdate uint64) bool {
	return slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		return t.NodeID == node && t.Spec.ForceUpdate == forceUpdate && engine.TaskEnded(&t)
	})
}

// record tells the cluster where the labels are, and returns the job's message. Waiting is what is not ready.
func (p *placement) record(ctx context.Context, waiting []string) (string, error) {
	var places []string
	for _, id := range slices.Sorted(maps.Keys(p.nodes)) {
		v, node := p.volumes[id], p.nodes[id]
		places = append(places, v.GetName()+" on "+v.GetWriter())
		if err := p.recordNode(ctx, v, node.ID); err != nil {
			return "", err
		}
	}
	if len(places) == 0 {
		return "no volume has a primary machine now", nil
	}
	message := strings.Join(places, ", ")
	if len(waiting) > 0 {
		message += fmt.Sprintf("; waited %s in vain for %s", placeLimit, strings.Join(waiting, ", "))
	}
	return message, nil
}
