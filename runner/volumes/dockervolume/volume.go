// Package dockervolume reaches the files of a volume in the Docker engine of this machine. It starts containers, called
// toolboxes, in which restic can read or restore these files, and it replaces the files while the volume's apps are
// stopped.
//
// The package does not know the cluster, nor restic. Its tests that need a real engine are in
// runner/plugin/docker, where all such tests share one engine.
package dockervolume

import (
	"context"
	"io"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// The directories at which toolboxes have their volumes.
const (
	DataDir    = "/data"    // has the files of the volume
	CacheDir   = "/cache"   // stays for the next backup of any volume
	ScratchDir = "/restore" // is empty at first, and is removed with the toolbox
)

// Volume is a volume of a project in the engine of this machine, for jobs that back it up or restore it.
type Volume struct {
	Host     string // the name of the engine's machine
	Machine  string // the ID of the engine's machine, as in plugin.Volume
	Exists   bool   // the engine had a volume with this name when it was opened
	Expires  bool   // that volume had an expiry
	OnWorker bool   // the engine is a worker of a swarm, and so cannot move services

	engine    *engine.Engine
	inventory *engine.Inventory // the engine's volumes when this volume was opened
	app       plugin.App
	name      string
	output    io.Writer
}

// Open connects to the engine for the volume that has this name there, whether it exists or not. The caller closes it.
func Open(ctx context.Context, app plugin.App, name string, output io.Writer) (*Volume, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	inventory, err := engine.NewInventory(ctx, e)
	if err != nil {
		e.Close()
		return nil, err
	}
	return &Volume{
		Host:      inventory.Settings.Name,
		Machine:   inventory.Machine(),
		Exists:    inventory.Contains(name),
		Expires:   inventory.Volumes[name].Labels[engine.LabelExpires] != "",
		OnWorker:  inventory.Settings.Swarm.NodeID != "" && !inventory.Settings.Swarm.ControlAvailable,
		engine:    e,
		inventory: inventory,
		app:       app,
		name:      name,
		output:    output,
	}, nil
}

func hasVolume(ctx context.Context, e *engine.Engine, name string) (bool, error) {
	_, err := e.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil && !errdefs.IsNotFound(err) {
		return false, errs.New(errs.Unavailable, "inspect volume %s: %w", name, err)
	}
	return err == nil, nil
}

// Close disconnects.
func (v *Volume) Close() { v.engine.Close() }

// Is reports whether this is the very volume of a record, and not just a volume with the same name.
func (v *Volume) Is(recorded plugin.Volume) bool { return v.inventory.Has(recorded) }

// Identify returns the ID that the volume carries now. A volume without an ID gets one. The volume must exist.
func (v *Volume) Identify(ctx context.Context) (string, error) {
	now, err := engine.NewInventory(ctx, v.engine)
	if err != nil {
		return "", err
	}
	return now.Identify(ctx, v.name, ids.New())
}

// Reader starts a toolbox with CacheDir and a read-only DataDir. The volume must exist, or the engine would create an
// empty volume.
func (v *Volume) Reader(ctx context.Context, image string) (*Toolbox, error) {
	return v.startReader(ctx, image, engine.VolumeAt(v.name, DataDir, nil))
}

// SnapshotReader is like Reader, but DataDir has the snapshot in a directory of the machine.
func (v *Volume) SnapshotReader(ctx context.Context, image, dir string) (*Toolbox, error) {
	return v.startReader(ctx, image, mount.Mount{Type: mount.TypeBind, Source: dir, Target: DataDir})
}

func (v *Volume) startReader(ctx context.Context, image string, data mount.Mount) (*Toolbox, error) {
	data.ReadOnly = true
	cache := engine.VolumeAt(engine.BackupCacheVolume, CacheDir, nil)
	return v.startToolbox(ctx, image, container.HostConfig{Mounts: []mount.Mount{data, cache}})
}

// Scratch starts a toolbox with ScratchDir, and without the volume.
func (v *Volume) Scratch(ctx context.Context, image string) (*Toolbox, error) {
	return v.startToolbox(ctx, image, container.HostConfig{Mounts: []mount.Mount{engine.VolumeAt("", ScratchDir, nil)}})
}
