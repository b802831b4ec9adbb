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
)

// VolumeMissing is an option that no volume driver knows. An engine ignores the options of a volume that it has, and refuses
// to create one with this option. Users read it in the error of the task.
const VolumeMissing = "the volume is missing, and Waypoint starts nothing on an empty one"

const (
	labelProbe = "waypoint.probe" // of a probe's service: the ID of the deployment
	// probeEnd is the last volume of a probe. It never exists, so the task ends before the machine pulls the image.
	probeEnd     = "waypoint-end-of-probe"
	probeTimeout = 2 * time.Minute // a swarm notices within a minute that a machine is down
)

// provideVolumes creates the new volumes of a deployment on the machine that is to run it, and returns an error if another
// volume is missing there. Nothing has been stopped for the deployment yet.
func provideVolumes(ctx context.Context, i *Inventory, req *plugin.DeployRequest, body *Body) error {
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

// WithDriverOptions returns the mount of a volume with driver options. The engine of a task creates such volumes first, in their order.
func WithDriverOptions(m mount.Mount, options map[string]string) mount.Mount {
	own := mount.VolumeOptions{}
	if m.VolumeOptions != nil {
		own = *m.VolumeOptions
	}
	own.DriverConfig = &mount.Driver{Options: options}
	m.VolumeOptions = &own
	return m
}

// RequireVolume returns a mount with which a task fails if its volume is missing. Otherwise the swarm would create an empty one,
// also when it restarts the task by itself.
func RequireVolume(m mount.Mount) mount.Mount {
	if m.Type != mount.TypeVolume {
		return m
	}
	return WithDriverOptions(m, map[string]string{VolumeMissing: ""})
}

// RequireVolumes applies existing to the mounts of a service.
func RequireVolumes(spec *swarm.ServiceSpec) {
	c := spec.TaskTemplate.ContainerSpec
	for at, m := range c.Mounts {
		c.Mounts[at] = RequireVolume(m)
	}
}

// probe is a short-lived service that reaches the volumes of another machine of the swarm. Its task never starts.
type probe struct {
	engine     *Engine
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
		inUse := slices.ContainsFunc(services, func(s *Service) bool { return s.PinnedNode() == node && s.UsesVolume(m.Source) })
		if inUse || isExternal(m) || bySource(req.Known.Volumes, m.Source).Name != "" {
			mounts = append(mounts, RequireVolume(m))
		} else {
			mounts = append(mounts, WithDriverOptions(m, nil)) // The runner on that machine gives it an ID.
		}
	}
	mounts = append(mounts, RequireVolume(mount.Mount{Type: mount.TypeVolume, Source: probeEnd, Target: "/" + probeEnd}))
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: SwarmName(containerName(req) + "-probe"), Labels: map[string]string{labelProbe: p.deployment}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: "127.0.0.1:0/" + probeEnd, Mounts: mounts},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			Placement:     &swarm.Placement{Constraints: PinnedTo(node)},
		},
	}
	made, err := p.engine.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec})
	if err != nil {
		return errs.New(errs.Unavailable, "create service %s: %w", spec.Name, err)
	}
	s := &Service{Engine: p.engine, Service: swarm.Service{ID: made.ID, Spec: spec}}
	reason, host, err := p.await(ctx, s)
	if err = cmp.Or(err, s.Remove(context.WithoutCancel(ctx))); err != nil || strings.Contains(reason, probeEnd) {
		return err
	}
	for _, m := range volumes {
		if !strings.Contains(reason, "create "+m.Source+":") || !strings.Contains(reason, VolumeMissing) {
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
func (p probe) await(ctx context.Context, s *Service) (reason, host string, err error) {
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
	return Each(left, func(s *Service) error { return s.Remove(ctx) })
}
