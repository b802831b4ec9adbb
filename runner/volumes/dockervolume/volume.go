// Package dockervolume reaches the files of a volume in the Docker engine of this machine. It starts containers, called
// toolboxes, in which restic can read or restore these files, and it replaces the files while the volume's apps are
// stopped.
//
// The package does not know the cluster, nor restic. Its tests need a real engine, so they are in runner/plugin/docker,
// where all such tests share one engine.
package dockervolume

import (
	"context"
	"io"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// Where toolboxes have their volumes.
const (
	DataDir    = "/data"    // the files of the volume
	CacheDir   = "/cache"   // stays for the next backup of any volume
	ScratchDir = "/restore" // empty at first

	cacheVolume = "waypoint-backup-cache"
)

// Volume is a volume of a project in the engine of this machine, for jobs that back it up or restore it.
type Volume struct {
	Host, Machine string // of the engine, as in plugin.Volume
	Exists        bool

	engine   *engine.Engine
	settings *system.Info
	volumes  *engine.Inventory // when the volume was opened
	app      plugin.App
	name     string
	output   io.Writer
}

// Open connects to the engine. Name is that in the engine. Call Close afterward.
func Open(ctx context.Context, app plugin.App, name string, output io.Writer) (*Volume, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	i, err := engine.NewInventory(ctx, e)
	if err != nil {
		e.Close()
		return nil, err
	}
	return &Volume{
		Host: i.Settings.Name, Machine: i.Machine(), Exists: i.Contains(name),
		engine: e, settings: i.Settings, volumes: i, app: app, name: name, output: output,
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

// Is reports whether this is the recorded volume, and not just one of its name.
func (v *Volume) Is(recorded plugin.Volume) bool { return v.volumes.Has(recorded) }

// Identify returns the ID that the volume carries now, and gives it one if it has none. The volume must exist.
func (v *Volume) Identify(ctx context.Context) (string, error) {
	now, err := engine.NewInventory(ctx, v.engine)
	if err != nil {
		return "", err
	}
	return now.Identify(ctx, v.name, ids.New())
}

// Reader starts a toolbox with DataDir, which it cannot change, and CacheDir. The volume must exist: the engine would make it.
func (v *Volume) Reader(ctx context.Context, image string) (*Toolbox, error) {
	data := volumeAt(v.name, DataDir, nil)
	data.ReadOnly = true
	return v.toolbox(ctx, image, container.HostConfig{Mounts: []mount.Mount{data, volumeAt(cacheVolume, CacheDir, nil)}})
}

// Scratch starts a toolbox with ScratchDir, and without the volume.
func (v *Volume) Scratch(ctx context.Context, image string) (*Toolbox, error) {
	return v.toolbox(ctx, image, container.HostConfig{Mounts: []mount.Mount{volumeAt("", ScratchDir, nil)}})
}
