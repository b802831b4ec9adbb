package docker

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/plugin"
)

// A volume of a project carries an ID, because names say nothing about its data: a new machine can have the name of a lost
// one, and an engine makes any volume that a container asks for. The ID is a label. Labels cannot be added later, so a volume
// that was made without it, as by release 0.2, has the label on an empty companion volume.
const (
	labelVolumeID   = "waypoint.volume-id"
	labelGeneration = "waypoint.generation" // plugin.App.Generation of the project that has made the volume, unless it is 0
	companionSuffix = ".waypoint-id"
)

// volumeLabels returns the labels of a project's new volume, except for its ID.
func volumeLabels(app plugin.App) map[string]string {
	labels := map[string]string{labelProject: app.Project, labelWorkspace: app.Workspace}
	if app.Generation > 0 {
		labels[labelGeneration] = strconv.FormatUint(uint64(app.Generation), 10)
	}
	return labels
}

// inventory has the volumes of an engine's machine.
type inventory struct {
	engine   *engine
	settings *system.Info
	volumes  map[string]volume.Volume // by name
	partial  bool                     // a volume driver has not answered
}

func newInventory(ctx context.Context, e *engine) (*inventory, error) {
	found, err := e.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	i := &inventory{engine: e, volumes: map[string]volume.Volume{}, partial: len(found.Warnings) > 0}
	for _, v := range found.Items {
		i.volumes[v.Name] = v
	}
	i.settings, err = e.settings(ctx)
	return i, err
}

// machine returns the ID of the engine's machine. It changes when the machine joins a swarm.
func (i *inventory) machine() string { return cmp.Or(i.settings.Swarm.NodeID, i.settings.ID) }

// contains reports whether the machine has any volume of that name.
func (i *inventory) contains(name string) bool {
	_, found := i.volumes[name]
	return found
}

// idOf returns the ID that a volume carries, or "" if it has none or does not exist.
func (i *inventory) idOf(name string) string {
	if !i.contains(name) {
		return ""
	}
	return cmp.Or(i.volumes[name].Labels[labelVolumeID], i.volumes[name+companionSuffix].Labels[labelVolumeID])
}

// expects reports whether a record places its volume on this machine, or on one of the same name.
func (i *inventory) expects(v plugin.Volume) bool {
	return v.Host == i.settings.Name || v.Machine != "" && v.Machine == i.settings.Swarm.NodeID
}

// has reports whether the machine has a recorded volume, and not just one of its name.
func (i *inventory) has(v plugin.Volume) bool {
	inPlace := i.expects(v) || v.Machine == i.settings.ID
	if v.ID == "" { // A volume that appears after this one was missed is another one.
		return inPlace && !v.Missing && i.contains(v.Source)
	}
	// As long as the volume is not missing, one with its ID on another machine is on a copy of the disk.
	return (inPlace || v.Missing) && i.idOf(v.Source) == v.ID
}

// describe returns a volume of this machine as the cluster is to record it. One without an ID gets a new one, which
// identify has to give it.
func (i *inventory) describe(name, source string) plugin.Volume {
	return plugin.Volume{Name: name, Source: source, Host: i.settings.Name, Machine: i.machine(), ID: cmp.Or(i.idOf(source), ids.New())}
}

// identify gives an ID to an existing volume that has none. It returns the ID that the volume carries afterward.
func (i *inventory) identify(ctx context.Context, name, id string) (string, error) {
	if carried := i.idOf(name); carried != "" {
		return carried, nil
	}
	// If somebody else has just created the companion, the engine returns that one.
	made, err := i.engine.VolumeCreate(ctx, client.VolumeCreateOptions{
		Name: name + companionSuffix, Labels: map[string]string{labelVolumeID: id},
		DriverOpts: map[string]string{"type": "tmpfs", "device": "tmpfs"}, // "docker volume prune" skips volumes with options
	})
	if err != nil {
		return "", errs.New(errs.Unavailable, "give volume %s an ID: %w", name, err)
	}
	i.volumes[made.Volume.Name] = made.Volume
	return i.idOf(name), nil
}

// create creates a volume of a project.
func (i *inventory) create(ctx context.Context, app plugin.App, name, id string) error {
	if err := i.removeCompanion(ctx, name); err != nil {
		return err
	}
	labels := volumeLabels(app)
	labels[labelVolumeID] = id
	made, err := i.engine.VolumeCreate(ctx, client.VolumeCreateOptions{Name: name, Labels: labels})
	if err != nil {
		return errs.New(errs.Unavailable, "create volume %s: %w", name, err)
	}
	i.volumes[name] = made.Volume
	return nil
}

// removeCompanion removes the companion of a volume that is gone, so that the next volume of that name does not get its ID.
func (i *inventory) removeCompanion(ctx context.Context, name string) error {
	companion := name + companionSuffix
	if i.contains(name) || i.volumes[companion].Labels[labelVolumeID] == "" {
		return nil
	}
	if _, err := i.engine.VolumeRemove(ctx, companion, client.VolumeRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "remove volume %s: %w", companion, err)
	}
	delete(i.volumes, companion)
	return nil
}

// FindVolumes compares recorded volumes with the engine of this machine, and gives an ID to those that have none. It returns
// them in the same order: as they were found, with Missing set, or unchanged if this engine cannot tell.
func FindVolumes(ctx context.Context, recorded []plugin.Volume) ([]plugin.Volume, error) {
	e, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	i, err := newInventory(ctx, e)
	if err != nil {
		return nil, err
	}
	var all []plugin.Volume
	for _, v := range recorded {
		switch {
		case i.has(v):
			v = i.describe(v.Name, v.Source)
			v.ID, err = i.identify(ctx, v.Source, v.ID)
		case i.expects(v) && !i.partial:
			v.Missing = true
			err = i.removeCompanion(ctx, v.Source)
		}
		if err != nil {
			return nil, fmt.Errorf("look for the volumes of this machine: %w", err)
		}
		all = append(all, v)
	}
	return all, nil
}
