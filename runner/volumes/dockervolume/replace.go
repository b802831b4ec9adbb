package dockervolume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/shorten"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// swapScript copies the files of a volume to /before, and then replaces them by the restored files. It goes on even if
// the runner ends. Its first argument is the command that copies. With a second argument, /before has the files
// already. If it exits with swapUndone, the volume is as it was.
const (
	swapScript = `touch /tmp/busy; trap 'rm /tmp/busy' EXIT
		clear() { find /data -mindepth 1 -maxdepth 1 -exec rm -rf {} +; }
		[ -n "$2" ] || { $1 /data/. /before/ && sync; } || exit 20
		clear && $1 /restore/data/. /data/ && sync && exit
		clear && $1 /before/. /data/ && sync && exit 20
		exit 1`
	swapUndone = 20
)

// Replacement is the input of Volume.Replace.
type Replacement struct {
	From   *Toolbox // a toolbox from Scratch that has the new files in ScratchDir + DataDir; nil if Serve has staged them
	Image  string   // the image of the toolbox that copies the files; it needs a shell
	Before string   // the name for a new volume, which gets the files that the volume has now
	// Serving has the IDs of the deployments that should run. They are started if nothing with the volume runs, as
	// after an interrupted restore.
	Serving []string
	// Elsewhere has the engine's names of the project's volumes that are not on this machine.
	Elsewhere []string
	// Done is called when the volume has the new files, before anything is started.
	Done func() error
	// Entrypoint finds the program that copies the files.
	Entrypoint plugin.Binary
	// Copies is set for a volume with copies, of which this machine is the writer. Before is then not used.
	Copies *Copies
}

// Copies is what a Replacement needs for a volume with copies.
type Copies struct {
	plugin.Volume
	// Keep is called when the volume's users have stopped. It returns a directory with a snapshot of the files.
	Keep func() (dir string, err error)
	// Confirm is called when the volume has a complete set of files again. It returns once a copy has these files.
	Confirm func() error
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
	_, err := v.containerUsers(ctx, serving)
	return err
}

// Replace stops the containers and services that use the volume, replaces its files, and starts them again. A service
// moves to this machine, unless it also needs storage on another machine. Replace returns the IDs of the deployments
// that it has started.
func (v *Volume) Replace(ctx context.Context, r Replacement) (started []string, err error) {
	users, err := v.containerUsers(ctx, r.Serving)
	if err != nil {
		return nil, err
	}
	services, err := v.servicesToRestart(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		users = append(users, serviceUser(s))
	}
	running := slices.DeleteFunc(slices.Clone(users), func(u volumeUser) bool { return !u.runs })
	v.announce("stop", running)
	err = engine.Each(running, func(u volumeUser) error { return u.stop(ctx) })

	// From here on the job cannot be canceled, because a half-done replacement is worse than a complete one. After a
	// failure, the users are started again if the volume still has a complete set of files.
	ctx = context.WithoutCancel(ctx)
	if err == nil {
		var intact bool
		if r.Copies != nil {
			intact, err = v.swapCopies(ctx, r)
		} else {
			intact, err = v.swap(ctx, r)
		}
		if !intact {
			return nil, err
		}
	}
	if err == nil {
		err = r.Done()
	}
	toStart := running
	if err == nil {
		if r.Copies == nil {
			err = engine.Each(services, func(s *engine.Service) error { return s.Pin(ctx, v.Machine) })
		}
		if len(running) == 0 {
			toStart = slices.DeleteFunc(users, func(u volumeUser) bool {
				return !slices.Contains(r.Serving, u.labels[engine.LabelDeployment])
			})
		}
	}
	v.announce("start", toStart)
	for _, u := range toStart {
		started = append(started, u.labels[engine.LabelDeployment])
	}
	startErr := engine.Each(toStart, func(u volumeUser) error { return u.start(ctx) })
	return started, errors.Join(err, startErr)
}

// announce prints a line such as "stop web v3, worker v2".
func (v *Volume) announce(verb string, users []volumeUser) {
	if len(users) == 0 {
		return
	}
	var names []string
	for _, u := range users {
		names = append(names, u.String())
	}
	slices.Sort(names)
	fmt.Fprintln(v.output, verb, strings.Join(slices.Compact(names), ", "))
}

// containerUsers returns the containers of deployments that mount the volume, except for the containers of services. It
// returns an error if a container that this engine cannot stop and start again uses the volume.
func (v *Volume) containerUsers(ctx context.Context, serving []string) ([]volumeUser, error) {
	withVolume := client.Filters{}.Add("volume", v.name)
	found, err := v.engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: withVolume})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the containers of volume %s: %w", v.name, err)
	}
	isManager := v.inventory.Settings.Swarm.ControlAvailable
	var users []volumeUser
	for _, c := range found.Items {
		deployment := c.Labels[engine.LabelDeployment]
		isTask := c.Labels[engine.LabelTask] != ""
		runs := engine.IsRunning(c)
		switch {
		case deployment == "" && runs:
			return nil, errs.New(errs.Conflict, "container %s uses volume %s and is not of a deployment: "+
				"stop it, or wait until it has ended", engine.ContainerName(c), v.name)
		case isTask && !isManager && (runs || slices.Contains(serving, deployment)):
			return nil, errs.New(errs.Conflict, "%s is a worker of the swarm and cannot stop %s: "+
				"run \"waypoint scale %[2]s=0\" before the restore, and scale it up after it",
				v.Host, c.Labels[engine.LabelApp])
		case deployment != "" && !isTask:
			only := []container.Summary{c}
			users = append(users, volumeUser{
				labels: c.Labels,
				stop:   func(ctx context.Context) error { return v.engine.StopContainers(ctx, only) },
				start:  func(ctx context.Context) error { return v.engine.StartContainers(ctx, only) },
				runs:   runs,
			})
		}
	}
	return users, nil
}

// servicesToRestart returns the services of deployments that mount the volume, and that are on this machine or can move
// here.
func (v *Volume) servicesToRestart(ctx context.Context, r Replacement) ([]*engine.Service, error) {
	all, err := v.engine.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	var found []*engine.Service
	for _, s := range all {
		if r.Copies != nil && slices.Contains(s.Copies(), r.Copies.ID) {
			found = append(found, s)
			continue
		}
		if !s.UsesVolume(v.name) {
			continue
		}
		movable, err := v.canMoveHere(ctx, s, r.Elsewhere)
		if err != nil {
			return nil, err
		}
		isDeployment := s.Spec.Labels[engine.LabelDeployment] != ""
		if isDeployment && (movable || s.PinnedNode() == v.Machine) {
			found = append(found, s)
		}
	}
	return found, nil
}

// canMoveHere reports whether a service belongs to the volume's workspace, mounts no directory, and finds all its other
// volumes on this machine. Only a deployment moves volumes with copies after a plain volume.
func (v *Volume) canMoveHere(ctx context.Context, s *engine.Service, elsewhere []string) (bool, error) {
	labels := s.Spec.Labels
	if labels[engine.LabelProject] != v.app.Project || labels[engine.LabelWorkspace] != v.app.Workspace {
		return false, nil
	}
	if len(s.Copies()) > 0 {
		return false, nil
	}
	for _, m := range s.Mounts() {
		if m.Type == mount.TypeTmpfs || m.Source == v.name {
			continue
		}
		if m.Type != mount.TypeVolume || slices.Contains(elsewhere, m.Source) {
			return false, nil
		}
		isHere, err := hasVolume(ctx, v.engine, m.Source)
		if err != nil || !isHere {
			return false, err
		}
	}
	return true, nil
}

// serviceUser returns the user for a service. It is started with the replicas that it has now or, if it is stopped,
// with the replicas in its label.
func serviceUser(s *engine.Service) volumeUser {
	replicas := s.Replicas()
	if replicas == 0 {
		replicas, _ = strconv.Atoi(s.Spec.Labels[engine.LabelReplicas]) // Without the label the service stays stopped.
	}
	return volumeUser{
		labels: s.Spec.Labels,
		stop:   s.Stop,
		start:  func(ctx context.Context) error { return s.Resize(ctx, replicas) },
		runs:   s.Replicas() > 0,
	}
}

// swap replaces the files. The volume is intact if it has either all of the old files or all of the new files.
func (v *Volume) swap(ctx context.Context, r Replacement) (intact bool, err error) {
	before := r.Before
	created := before // the volume that must go if the files stay as they are
	if !v.Exists {
		before = ""      // There are no files to keep, so an anonymous volume will do.
		created = v.name // If the empty volume stayed, it would be backed up and deployed.
	}
	// The engine uses these labels only if it has to create the volume.
	labels := engine.VolumeLabels(v.app)
	labels[engine.LabelVolumeID] = ids.New()
	run, err := v.prepareSwap(ctx, r, engine.VolumeAt(v.name, DataDir, labels), engine.VolumeAt(before, "/before", nil))
	if err != nil {
		return true, errors.Join(err, v.RemoveUnstarted(ctx), engine.RemoveVolume(ctx, v.engine, created))
	}
	code, err := run()
	switch {
	case err == nil && code == 0:
		return true, nil
	case err == nil && code == swapUndone:
		undone := errs.New(errs.Conflict,
			"cannot copy the files, so volume %s is as it was: check the free space of %s", v.name, v.Host)
		return true, errors.Join(undone, engine.RemoveVolume(ctx, v.engine, created))
	}
	if before != "" {
		err = fmt.Errorf("%w; its earlier files are in volume %s", err, before)
	}
	return false, errs.New(errs.Conflict,
		"volume %s is incomplete, and its apps stay stopped until it is restored again: %w", v.name, err)
}

// swapCopies is swap for a volume with copies. Such a volume is intact only if a copy has its files too.
func (v *Volume) swapCopies(ctx context.Context, r Replacement) (intact bool, err error) {
	snapshot, err := r.Copies.Keep()
	if err != nil {
		return true, err
	}
	before := mount.Mount{Type: mount.TypeBind, Source: snapshot, Target: "/before", ReadOnly: true}
	run, err := v.prepareSwap(ctx, r, copiesMount(r.Copies.Volume), before)
	if err != nil {
		return true, err
	}
	code, err := run()
	if err == nil {
		err = r.Copies.Confirm()
	}
	if err != nil {
		return false, errs.New(errs.Conflict, "volume %s may be incomplete, and its apps stay stopped until it is "+
			"restored again: %w; its earlier files are in its newest backup on the machines", v.name, err)
	}
	if code == swapUndone {
		return true, errs.New(errs.Conflict,
			"cannot copy the files, so volume %s is as it was: check the free space of %s", v.name, v.Host)
	}
	return true, nil
}

// prepareSwap makes the container that swaps the files, and changes nothing. The result runs swapScript, or the
// entrypoint's equivalent for staged files, and returns 0, swapUndone or an error.
func (v *Volume) prepareSwap(ctx context.Context, r Replacement, data, before mount.Mount) (func() (int, error), error) {
	host := container.HostConfig{Mounts: []mount.Mount{data, before}}
	kept := ""
	if before.ReadOnly {
		kept = "kept"
	}
	var complaint shorten.Tail
	stderr := io.MultiWriter(v.output, &complaint)
	explain := func(code int, err error) (int, error) {
		if err == nil && code != 0 && code != swapUndone {
			err = complaint.Explain(fmt.Errorf("exit code %d", code))
		}
		return code, err
	}
	if r.From == nil {
		// The engine would create an empty volume in place of one that somebody has pruned.
		if exists, err := hasVolume(ctx, v.engine, v.staged()); !exists {
			return nil, errors.Join(errs.New(errs.Conflict, "the uploaded files are gone: repeat the command"), err)
		}
		host.Mounts = append(host.Mounts, engine.VolumeAt(v.staged(), stagedDir, nil))
		id, err := v.createHelper(ctx, r.Entrypoint, host, []string{"--swap", stagedDir, DataDir, before.Target, kept})
		return func() (int, error) { return explain(v.runHelper(ctx, id, nil, stderr)) }, err
	}
	host.VolumesFrom = []string{r.From.id}
	t, err := v.startToolbox(ctx, r.Image, host)
	return func() (int, error) {
		defer t.Close(ctx)
		command := []string{"sh", "-c", swapScript, "sh", v.copyCommand(ctx, t, r.Entrypoint), kept}
		return explain(t.exec(ctx, command, nil, v.output, stderr))
	}, err
}
