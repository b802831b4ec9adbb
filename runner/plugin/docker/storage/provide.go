package storage

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/ids"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const (
	labelProbe = "waypoint.probe" // on the service of a probe: the ID of the deployment
	// probeEnd is the last volume of a probe. It never exists, so the task ends before the machine pulls the image.
	probeEnd = "waypoint-end-of-probe"
	// probeTimeout is longer than the minute that a swarm needs to notice that a machine is down.
	probeTimeout = 2 * time.Minute
)

// provideVolumes creates the new plain volumes of a deployment on the machine that is to run it, and returns an error
// if an older one is missing there.
func provideVolumes(ctx context.Context, i *engine.Inventory, req *Request, mounts []mount.Mount) error {
	isNoPlainVolume := func(m mount.Mount) bool { return m.Type != mount.TypeVolume || hasCopies(m) }
	mounts = slices.DeleteFunc(slices.Clone(mounts), isNoPlainVolume)
	if node := req.Spec.plan.Node; node != "" && node != i.Settings.Swarm.NodeID {
		return probe{i.Engine}.run(ctx, req, node, mounts)
	}
	for _, m := range mounts {
		if isExternal(m) {
			continue
		}
		if err := provideVolume(ctx, i, req, m.Source); err != nil {
			return err
		}
	}
	return nil
}

// provideVolume makes sure that the engine has one volume of the project, with an ID.
func provideVolume(ctx context.Context, i *engine.Inventory, req *Request, source string) error {
	planned := bySource(req.Volumes, source)
	if i.Contains(source) {
		if planned.ID == "" {
			return nil
		}
		_, err := i.Identify(ctx, source, planned.ID)
		return err
	}
	existedAtPlan := planned.ID != "" && planned.ID == bySource(req.Known.Volumes, source).ID
	if existedAtPlan {
		return errMissing(planned)
	}
	return i.Create(ctx, req.App, source, cmp.Or(planned.ID, ids.New()))
}

// bySource returns the volume with that name in the engine, or the zero value.
func bySource(volumes []plugin.Volume, source string) plugin.Volume {
	for _, v := range volumes {
		if v.Source == source {
			return v
		}
	}
	return plugin.Volume{}
}

// isExternal reports whether the mount of a volume is from Spec.ExternalVolumes.
func isExternal(m mount.Mount) bool { return m.VolumeOptions == nil }

// probe is a short-lived service that creates and checks volumes on another machine of the swarm. Its task never
// starts: the machine's engine prepares the mounts in their order, and the task's error names the volume that it lacks.
type probe struct{ engine *engine.Engine }

// run does what provideVolumes does, on the node with this ID. It also returns an error if the node does not answer.
func (p probe) run(ctx context.Context, req *Request, node string, volumes []mount.Mount) error {
	spec, err := p.serviceSpec(ctx, req, node, volumes)
	if err != nil {
		return err
	}
	created, err := p.engine.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec})
	if err != nil {
		return errs.New(errs.Unavailable, "create service %s: %w", spec.Name, err)
	}
	s := &engine.Service{Engine: p.engine, Service: swarm.Service{ID: created.ID, Spec: spec}}
	reason, host, awaitErr := p.await(ctx, s)
	removeErr := s.Remove(context.WithoutCancel(ctx))
	if err := cmp.Or(awaitErr, removeErr); err != nil {
		return err
	}
	if strings.Contains(reason, probeEnd) {
		return nil // The engine has come to the last mount, so it has all the others.
	}
	for _, m := range volumes {
		isMissing := strings.Contains(reason, "create "+m.Source+":") && strings.Contains(reason, engine.VolumeMissing)
		if !isMissing {
			continue
		}
		if isExternal(m) {
			return errNoExternal(m.Source, host)
		}
		return errMissing(plugin.Volume{Name: cmp.Or(bySource(req.Volumes, m.Source).Name, m.Source), Host: host})
	}
	return errs.New(errs.Unavailable, "provide the volumes on %s: %s", host, reason)
}

// serviceSpec returns the service of the probe. It requires the volumes that should exist, and creates the others.
func (p probe) serviceSpec(
	ctx context.Context, req *Request, node string, volumes []mount.Mount,
) (swarm.ServiceSpec, error) {
	services, err := p.engine.Services(ctx, nil)
	if err != nil {
		return swarm.ServiceSpec{}, err
	}
	var mounts []mount.Mount
	for _, m := range volumes {
		usedThere := slices.ContainsFunc(services, func(s *engine.Service) bool {
			return s.PinnedNode() == node && s.UsesVolume(m.Source)
		})
		recorded := bySource(req.Known.Volumes, m.Source).Name != ""
		if usedThere || recorded || isExternal(m) {
			mounts = append(mounts, engine.RequireVolume(m))
		} else {
			// The runner on that machine gives the new volume its ID.
			mounts = append(mounts, engine.WithDriverOptions(m, nil))
		}
	}
	end := mount.Mount{Type: mount.TypeVolume, Source: probeEnd, Target: "/" + probeEnd}
	mounts = append(mounts, engine.RequireVolume(end))
	return swarm.ServiceSpec{
		Annotations: swarm.Annotations{
			Name:   engine.SwarmName(req.Name + "-probe"),
			Labels: map[string]string{labelProbe: req.ID},
		},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: "127.0.0.1:0/" + probeEnd, Mounts: mounts},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			Placement:     &swarm.Placement{Constraints: engine.PinnedTo(node)},
		},
	}, nil
}

// await returns why the task of the probe has ended, and the name of its machine.
func (p probe) await(ctx context.Context, s *engine.Service) (reason, host string, err error) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	pause := backoff.New(50*time.Millisecond, time.Second)
	for {
		node, err := usableNode(ctx, s)
		if err != nil {
			return "", "", err
		}
		host = node.Description.Hostname
		tasks, err := s.Tasks(ctx)
		if err != nil {
			return "", "", err
		}
		for _, t := range tasks {
			if t.Status.State == swarm.TaskStateRejected || t.Status.State == swarm.TaskStateFailed {
				return t.Status.Err, host, nil
			}
		}
		if pause.Wait(limited) != nil {
			return "", "", errs.New(errs.Unavailable, "wait for an answer from %s, which has the app's data: %w",
				host, context.Cause(limited))
		}
	}
}

// RemoveProbe removes the service that an interrupted Provide has left for the deployment with this ID.
func RemoveProbe(ctx context.Context, e *engine.Engine, deployment string) error {
	left, err := e.Services(ctx, map[string]string{labelProbe: deployment})
	if err != nil {
		return err
	}
	return engine.Each(left, func(s *engine.Service) error { return s.Remove(ctx) })
}
