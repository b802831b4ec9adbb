package dockervolume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// swapScript replaces the files of a volume by restored ones, after it has copied them. It goes on if the runner ends. With the
// exit code swapUndone the volume is as it was. Its argument is the command that copies.
const (
	swapScript = `touch /tmp/busy; trap 'rm /tmp/busy' EXIT
		clear() { find /data -mindepth 1 -maxdepth 1 -exec rm -rf {} +; }
		$1 /data/. /before/ && sync || exit 20
		clear && $1 /restore/data/. /data/ && sync && exit
		clear && $1 /before/. /data/ && sync && exit 20
		exit 1`
	swapUndone = 20
)

// Replacement is the input of Volume.Replace.
type Replacement struct {
	From   *Toolbox // of Scratch, with the new files in ScratchDir + DataDir
	Image  string   // with a shell
	Before string   // name for a new volume, which gets the files that the volume has now
	// Serving are the IDs of deployments that should run. They are started if nothing with the volume runs, as after an
	// interrupted restore.
	Serving   []string
	Elsewhere []string     // the project's other volumes that are not on this machine
	Done      func() error // is called when the volume has the new files, before anything starts
	// Entrypoint finds the program that copies the files.
	Entrypoint plugin.Binary
}

// volumeUser is a container or a service that has a volume.
type volumeUser struct {
	labels      map[string]string
	stop, start func(context.Context) error
	runs        bool
}

func (u volumeUser) String() string {
	return fmt.Sprintf("%s v%s", u.labels[engine.LabelApp], u.labels[engine.LabelVersion])
}

// CheckReplace returns an error if Replace could not stop all that uses the volume.
func (v *Volume) CheckReplace(ctx context.Context, serving []string) error {
	_, err := v.containers(ctx, serving)
	return err
}

// Replace stops what uses the volume, replaces its files, and starts that again. Services of the swarm move to this machine
// unless they need something else of another one. It returns the IDs of the deployments that run afterward.
func (v *Volume) Replace(ctx context.Context, r Replacement) (started []string, err error) {
	users, err := v.containers(ctx, r.Serving)
	if err != nil {
		return nil, err
	}
	services, err := v.services(ctx, r.Elsewhere)
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		users = append(users, serviceUser(s))
	}
	stopped := slices.DeleteFunc(slices.Clone(users), func(u volumeUser) bool { return !u.runs })
	v.announce("stop", stopped)
	err = engine.Each(stopped, func(u volumeUser) error { return u.stop(ctx) })
	ctx = context.WithoutCancel(ctx) // half of this is worse than all
	intact := true
	if err == nil {
		intact, err = v.swap(ctx, r)
	}
	if !intact {
		return nil, err
	}
	if err == nil {
		err = r.Done()
	}
	if err == nil {
		err = engine.Each(services, func(s *engine.Service) error { return s.Pin(ctx, v.Machine) })
		if len(stopped) == 0 {
			stopped = slices.DeleteFunc(users, func(u volumeUser) bool { return !slices.Contains(r.Serving, u.labels[engine.LabelDeployment]) })
		}
	}
	v.announce("start", stopped)
	for _, u := range stopped {
		started = append(started, u.labels[engine.LabelDeployment])
	}
	return started, errors.Join(err, engine.Each(stopped, func(u volumeUser) error { return u.start(ctx) }))
}

func (v *Volume) announce(verb string, users []volumeUser) {
	var names []string
	for _, u := range users {
		names = append(names, u.String())
	}
	if slices.Sort(names); len(names) > 0 {
		fmt.Fprintln(v.output, verb, strings.Join(slices.Compact(names), ", "))
	}
}

// containers returns the containers of deployments that have the volume, without those of services.
func (v *Volume) containers(ctx context.Context, serving []string) (users []volumeUser, err error) {
	found, err := v.engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("volume", v.name)})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the containers of volume %s: %w", v.name, err)
	}
	for _, c := range found.Items {
		switch id, one := c.Labels[engine.LabelDeployment], []container.Summary{c}; {
		case id == "" && engine.IsRunning(c):
			return nil, errs.New(errs.Conflict, "container %s uses volume %s and is not of a deployment: stop it, or wait until it has ended", engine.ContainerName(c), v.name)
		case c.Labels[engine.LabelTask] != "" && !v.settings.Swarm.ControlAvailable && (engine.IsRunning(c) || slices.Contains(serving, id)):
			return nil, errs.New(errs.Conflict, "%s is a worker of the swarm and cannot stop %s: run \"waypoint scale %[2]s=0\" before the restore, and scale it up after it",
				v.Host, c.Labels[engine.LabelApp])
		case id != "" && c.Labels[engine.LabelTask] == "":
			users = append(users, volumeUser{
				labels: c.Labels,
				stop:   func(ctx context.Context) error { return v.engine.StopContainers(ctx, one) },
				start:  func(ctx context.Context) error { return v.engine.StartContainers(ctx, one) },
				runs:   engine.IsRunning(c),
			})
		}
	}
	return users, nil
}

// services returns the services with the volume that are on this machine, or of the project and can move here.
func (v *Volume) services(ctx context.Context, elsewhere []string) (found []*engine.Service, err error) {
	all, err := v.engine.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, s := range slices.DeleteFunc(all, func(s *engine.Service) bool { return !s.UsesVolume(v.name) }) {
		movable := s.Spec.Labels[engine.LabelProject] == v.app.Project && s.Spec.Labels[engine.LabelWorkspace] == v.app.Workspace
		for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			if m.Type == mount.TypeTmpfs || m.Source == v.name {
				continue
			}
			here := m.Type == mount.TypeVolume && !slices.Contains(elsewhere, m.Source)
			if here {
				if here, err = hasVolume(ctx, v.engine, m.Source); err != nil {
					return nil, err
				}
			}
			movable = movable && here
		}
		if s.Spec.Labels[engine.LabelDeployment] != "" && (movable || s.PinnedNode() == v.Machine) {
			found = append(found, s)
		}
	}
	return found, nil
}

func serviceUser(s *engine.Service) volumeUser {
	replicas := s.Replicas()
	if replicas == 0 {
		replicas, _ = strconv.Atoi(s.Spec.Labels[engine.LabelReplicas]) // without it, it stays stopped
	}
	return volumeUser{
		labels: s.Spec.Labels,
		stop:   s.Stop,
		start:  func(ctx context.Context) error { return s.Resize(ctx, replicas) },
		runs:   s.Replicas() > 0,
	}
}

// swap replaces the files. It reports whether the volume has all of the old ones or all of the new ones.
func (v *Volume) swap(ctx context.Context, r Replacement) (intact bool, err error) {
	before := r.Before
	if !v.Exists {
		before = "" // there is nothing to keep
	}
	labels := engine.VolumeLabels(v.app) // for a new volume
	labels[engine.LabelVolumeID] = ids.New()
	t, err := v.toolbox(ctx, r.Image, container.HostConfig{VolumesFrom: []string{r.From.id}, Mounts: []mount.Mount{
		volumeAt(v.name, DataDir, labels), volumeAt(before, "/before", nil),
	}})
	if err != nil {
		return true, err
	}
	code, err := t.exec(ctx, []string{"sh", "-c", swapScript, "sh", v.copyCommand(ctx, t, r.Entrypoint)}, nil, v.output, v.output)
	t.Close(ctx)
	switch {
	case err == nil && code == 0:
		return true, nil
	case err == nil && code == swapUndone:
		made := before
		if !v.Exists {
			made = v.name // an empty one would be backed up, and deployed
		}
		_, err = v.engine.VolumeRemove(ctx, made, client.VolumeRemoveOptions{})
		return true, errors.Join(errs.New(errs.Conflict, "cannot copy the files, so volume %s is as it was: check the free space of %s", v.name, v.Host), err)
	case err == nil:
		err = fmt.Errorf("exit code %d", code)
	}
	if before != "" {
		err = fmt.Errorf("%w; its earlier files are in volume %s", err, before)
	}
	return false, errs.New(errs.Conflict, "volume %s is incomplete, and its apps stay stopped until it is restored again: %w", v.name, err)
}
