package docker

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
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

const (
	labelProbe = "waypoint.probe" // of a probe's service: the ID of the deployment
	// probeEnd is the last volume of a probe. It never exists, so the task ends before the machine pulls the image.
	probeEnd     = "waypoint-end-of-probe"
	probeTimeout = 2 * time.Minute // a swarm notices within a minute that a machine is down
)

// provideVolumes creates the new volumes of a deployment on the machine that is to run it, and returns an error if another
// volume is missing there. Nothing has been stopped for the deployment yet.
func provideVolumes(ctx context.Context, i *engine.Inventory, req *plugin.DeployRequest, body *Body) error {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return err
	}
	mounts = slices.DeleteFunc(mounts, func(m mount.Mount) bool { return m.Type != mount.TypeVolume })
	if body.node != "" && body.node != i.Settings.Swarm.NodeID {
		return probe{i.Engine, req.ID}.run(ctx, req, body.node, mounts)
	}
	for _, m := range mounts {
		planned := bySource(req.Volumes, m.Source)
		switch {
		case isExternal(m):
		case i.Contains(m.Source) && planned.ID != "":
			_, err = i.Identify(ctx, m.Source, planned.ID)
		case i.Contains(m.Source):
		case planned.ID != "" && planned.ID == bySource(req.Known.Volumes, m.Source).ID: // It was removed since the plan.
			err = errMissing(planned)
		default:
			err = i.Create(ctx, req.App, m.Source, cmp.Or(planned.ID, ids.New()))
		}
		if err != nil {
			return err
		}
	}
	return nil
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

// isExternal reports whether the mount of a volume is from Body.ExternalVolumes.
func isExternal(m mount.Mount) bool { return m.VolumeOptions == nil }

// probe is a short-lived service that reaches the volumes of another machine of the swarm. Its task never starts.
type probe struct {
	engine     *engine.Engine
	deployment string
}

// run is provideVolumes for that machine. It also returns an error if the machine does not answer.
func (p probe) run(ctx context.Context, req *plugin.DeployRequest, node string, volumes []mount.Mount) error {
	services, err := p.engine.Services(ctx, nil)
	if err != nil {
		return err
	}
	var mounts []mount.Mount
	for _, m := range volumes {
		inUse := slices.ContainsFunc(services, func(s *engine.Service) bool { return s.PinnedNode() == node && s.UsesVolume(m.Source) })
		if inUse || isExternal(m) || bySource(req.Known.Volumes, m.Source).Name != "" {
			mounts = append(mounts, engine.RequireVolume(m))
		} else {
			mounts = append(mounts, engine.WithDriverOptions(m, nil)) // The runner on that machine gives it an ID.
		}
	}
	mounts = append(mounts, engine.RequireVolume(mount.Mount{Type: mount.TypeVolume, Source: probeEnd, Target: "/" + probeEnd}))
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: engine.SwarmName(containerName(req) + "-probe"), Labels: map[string]string{labelProbe: p.deployment}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: "127.0.0.1:0/" + probeEnd, Mounts: mounts},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			Placement:     &swarm.Placement{Constraints: engine.PinnedTo(node)},
		},
	}
	made, err := p.engine.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec})
	if err != nil {
		return errs.New(errs.Unavailable, "create service %s: %w", spec.Name, err)
	}
	s := &engine.Service{Engine: p.engine, Service: swarm.Service{ID: made.ID, Spec: spec}}
	reason, host, err := p.await(ctx, s)
	if err = cmp.Or(err, s.Remove(context.WithoutCancel(ctx))); err != nil || strings.Contains(reason, probeEnd) {
		return err
	}
	for _, m := range volumes {
		if !strings.Contains(reason, "create "+m.Source+":") || !strings.Contains(reason, engine.VolumeMissing) {
			continue
		}
		if isExternal(m) {
			return errNoExternal(m.Source, host)
		}
		return errMissing(plugin.Volume{Name: cmp.Or(bySource(req.Volumes, m.Source).Name, m.Source), Host: host})
	}
	return errs.New(errs.Unavailable, "provide the volumes on %s: %s", host, reason)
}

// await returns why the task of the probe has ended, and the name of its machine.
func (p probe) await(ctx context.Context, s *engine.Service) (reason, host string, err error) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for pause := backoff.New(50*time.Millisecond, time.Second); ; {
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
			return "", "", errs.New(errs.Unavailable, "wait for an answer from %s, which has the app's data: %w", host, context.Cause(limited))
		}
	}
}

// remove removes the service of a probe that was interrupted.
func (p probe) remove(ctx context.Context) error {
	left, err := p.engine.Services(ctx, map[string]string{labelProbe: p.deployment})
	if err != nil {
		return err
	}
	return engine.Each(left, func(s *engine.Service) error { return s.Remove(ctx) })
}
