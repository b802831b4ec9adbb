package dockervolume

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/engine"
)

// This file is for a spare volume: one that holds the files of a backup before any app can find it.

// spareLifetime is much longer than a restore takes.
const spareLifetime = 3 * 24 * time.Hour

// AsScratch is like Scratch, but the toolbox has this volume at ScratchDir + DataDir, so restored files outlive the
// toolbox. The engine creates the volume if it does not exist. If it expires, runners remove it after spareLifetime.
func (v *Volume) AsScratch(ctx context.Context, image string, expires bool) (*Toolbox, error) {
	labels := engine.VolumeLabels(v.app)
	labels[engine.LabelVolumeID] = ids.New()
	if expires {
		labels[engine.LabelExpires] = time.Now().Add(spareLifetime).Format(time.RFC3339)
	}
	files := engine.VolumeAt(v.name, ScratchDir+DataDir, labels)
	return v.startToolbox(ctx, image, container.HostConfig{Mounts: []mount.Mount{files}})
}

// Remove deletes the volume if it exists, with the toolboxes that a lost job has left on it. It fails if any other
// container has the volume.
func (v *Volume) Remove(ctx context.Context) error {
	toolboxes, err := v.engine.Containers(ctx, map[string]string{labelToolbox: v.name})
	if err != nil {
		return err
	}
	if err := v.engine.RemoveContainers(ctx, toolboxes); err != nil {
		return err
	}
	if err := v.RemoveUnstarted(ctx); err != nil {
		return err
	}
	return engine.RemoveVolume(ctx, v.engine, v.name)
}

// RemoveUsersOf removes the toolboxes and helpers that a lost job has left on a directory of a volume's machine.
func RemoveUsersOf(ctx context.Context, v *Volume, dir string) error {
	options := client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", labelToolbox)}
	found, err := v.engine.ContainerList(ctx, options)
	if err != nil {
		return errs.New(errs.Unavailable, "list the containers of volume %s: %w", v.name, err)
	}
	return v.engine.RemoveContainers(ctx, slices.DeleteFunc(found.Items, func(c container.Summary) bool {
		return !slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Source == dir })
	}))
}
