package engine

import (
	"cmp"
	"context"
	"errors"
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

// A volume of a project carries an ID, because its name says nothing about its data: a new machine can have the name of
// a lost machine, and an engine creates any volume that a container asks for. The ID is a label. Labels cannot be added
// later, so a volume that was created without the ID, as by release 0.2, has the label on an empty companion volume.
const (
	LabelVolumeID   = "waypoint.volume-id"
	LabelGeneration = "waypoint.generation" // the plugin.App.Generation of the volume's project, unless that is 0
	companionSuffix = ".waypoint-id"

	// LabelWorkspaceGeneration has plugin.App.WorkspaceGeneration, unless that is 0.
	LabelWorkspaceGeneration = "waypoint.workspace-generation"
)

// VolumeLabels returns the labels of a project's new volume, except for its ID.
func VolumeLabels(app plugin.App) map[string]string {
	labels := map[string]string{LabelProject: app.Project, LabelWorkspace: app.Workspace}
	if app.Generation > 0 {
		labels[LabelGeneration] = strconv.FormatUint(uint64(app.Generation), 10)
	}
	if app.WorkspaceGeneration > 0 {
		labels[LabelWorkspaceGeneration] = strconv.FormatUint(uint64(app.WorkspaceGeneration), 10)
	}
	return labels
}

// Inventory has the volumes of an engine's machine, as they were listed by NewInventory or created through it.
type Inventory struct {
	Engine   *Engine
	Settings *system.Info
	Volumes  map[string]volume.Volume // by name
	partial  bool                     // volumes may be missing from the list, because a driver has not answered
}

// NewInventory lists the volumes of an engine.
func NewInventory(ctx context.Context, e *Engine) (*Inventory, error) {
	found, err := e.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	i := &Inventory{Engine: e, Volumes: map[string]volume.Volume{}, partial: len(found.Warnings) > 0}
	for _, v := range found.Items {
		i.Volumes[v.Name] = v
	}
	i.Settings, err = e.Settings(ctx)
	return i, err
}

// Machine returns the ID of the engine's machine. The ID changes when the machine joins a swarm.
func (i *Inventory) Machine() string { return cmp.Or(i.Settings.Swarm.NodeID, i.Settings.ID) }

// Contains reports whether the machine has any volume of that name.
func (i *Inventory) Contains(name string) bool {
	_, found := i.Volumes[name]
	return found
}

// idOf returns the ID that a volume carries, or "" if the volume has no ID or does not exist.
func (i *Inventory) idOf(name string) string {
	if !i.Contains(name) {
		return ""
	}
	return cmp.Or(i.Volumes[name].Labels[LabelVolumeID], i.Volumes[name+companionSuffix].Labels[LabelVolumeID])
}

// Expects reports whether a record places its volume on this machine, or on a machine with the same name.
func (i *Inventory) Expects(v plugin.Volume) bool {
	sameNode := v.Machine != "" && v.Machine == i.Settings.Swarm.NodeID
	return sameNode || v.Host == i.Settings.Name
}

// Has reports whether the machine has the very volume of a record, and not just a volume with the same name.
func (i *Inventory) Has(v plugin.Volume) bool {
	recordedHere := i.Expects(v) || v.Machine == i.Settings.ID
	if v.ID == "" {
		// Once a volume without an ID has been missing, a volume that appears under its name is a new volume.
		return recordedHere && !v.Missing && i.Contains(v.Source)
	}
	// As long as the volume is not missing, a volume with its ID on another machine is on a copy of the disk.
	return (recordedHere || v.Missing) && i.idOf(v.Source) == v.ID
}

// Describe returns a volume of this machine as the cluster is to record it. If the volume has no ID, the result has a
// new ID, which the caller passes to Identify or Create.
func (i *Inventory) Describe(name, source string) plugin.Volume {
	return plugin.Volume{
		Name:    name,
		Source:  source,
		Host:    i.Settings.Name,
		Machine: i.Machine(),
		ID:      cmp.Or(i.idOf(source), ids.New()),
	}
}

// Identify gives an ID to an existing volume that has none. It returns the ID that the volume carries afterward.
func (i *Inventory) Identify(ctx context.Context, name, id string) (string, error) {
	if carried := i.idOf(name); carried != "" {
		return carried, nil
	}
	// If another runner has just created the companion, the engine returns the existing companion with its ID.
	created, err := i.Engine.VolumeCreate(ctx, client.VolumeCreateOptions{
		Name:   name + companionSuffix,
		Labels: map[string]string{LabelVolumeID: id},
		// "docker volume prune" skips volumes that have options.
		DriverOpts: map[string]string{"type": "tmpfs", "device": "tmpfs"},
	})
	if err != nil {
		return "", errs.New(errs.Unavailable, "give volume %s an ID: %w", name, err)
	}
	i.Volumes[created.Volume.Name] = created.Volume
	return i.idOf(name), nil
}

// Create creates a volume of a project.
func (i *Inventory) Create(ctx context.Context, app plugin.App, name, id string) error {
	if err := i.removeCompanion(ctx, name); err != nil {
		return err
	}
	labels := VolumeLabels(app)
	labels[LabelVolumeID] = id
	made, err := i.Engine.VolumeCreate(ctx, client.VolumeCreateOptions{Name: name, Labels: labels})
	if err != nil {
		return errs.New(errs.Unavailable, "create volume %s: %w", name, err)
	}
	i.Volumes[name] = made.Volume
	return nil
}

// removeCompanion removes the companion of a volume that is gone, so that the next volume with that name does not
// inherit the ID.
func (i *Inventory) removeCompanion(ctx context.Context, name string) error {
	companion := name + companionSuffix
	if i.Contains(name) || i.Volumes[companion].Labels[LabelVolumeID] == "" {
		return nil
	}
	if err := RemoveVolume(ctx, i.Engine, companion); err != nil {
		return err
	}
	delete(i.Volumes, companion)
	return nil
}

// RemoveVolume removes a volume, which may be gone. The engine refuses if a container has it.
func RemoveVolume(ctx context.Context, e *Engine, name string) error {
	_, err := e.VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
	if err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "remove volume %s: %w", name, err)
	}
	return nil
}

// RemoveUnusedVolumes removes the volumes whose label has this value, except those that a container has.
func (e *Engine) RemoveUnusedVolumes(ctx context.Context, label, value string) error {
	found, err := e.VolumeList(ctx, client.VolumeListOptions{Filters: WithLabels(map[string]string{label: value})})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	var failed []error
	for _, v := range found.Items {
		if err := RemoveVolume(ctx, e, v.Name); !errdefs.IsConflict(err) {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// FindVolumes compares recorded volumes with the engine of this machine, and gives an ID to each volume that it finds
// without one. The result has an item for each record, in the same order: the volume as it was found, the record with
// Missing set, or the unchanged record if this engine cannot tell.
func FindVolumes(ctx context.Context, recorded []plugin.Volume) ([]plugin.Volume, error) {
	e, err := Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	i, err := NewInventory(ctx, e)
	if err != nil {
		return nil, err
	}
	var all []plugin.Volume
	for _, v := range recorded {
		switch {
		case i.Has(v):
			v = i.Describe(v.Name, v.Source)
			v.ID, err = i.Identify(ctx, v.Source, v.ID)
		case i.Expects(v) && !i.partial:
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
