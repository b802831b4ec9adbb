package dockervolume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

const (
	// labelFork is on the copy of a volume, and on the container that makes it. It has the name in the project file.
	labelFork = "waypoint.fork"
	copier    = "/waypoint-entrypoint"
	forkDir   = "/fork"
)

// Fork is the input of Volume.Fork.
type Fork struct {
	Name string // what the project file calls the volume
	// From is a toolbox from Scratch that has the files in ScratchDir + DataDir. If it is nil, the volume is read.
	From *Toolbox
	// Entrypoint finds the program that copies the files.
	Entrypoint plugin.Binary
}

// Fork copies the volume, while its apps run, into a new volume of the workspace with which it was opened. The copy has
// a name that no other volume has had, so deployments find it only when the cluster has recorded it. The workspace must
// have no such record yet, because Fork removes what earlier calls have left.
func (v *Volume) Fork(ctx context.Context, f Fork) (plugin.Volume, error) {
	if err := v.RemoveForks(ctx, f.Name); err != nil {
		return plugin.Volume{}, err
	}
	id := ids.New()
	source := engine.ObjectName(v.app.Project, v.app.Workspace+"_"+f.Name, strings.ToLower(id[len(id)-8:]))
	labels := v.forkLabels(f.Name)
	labels[engine.LabelVolumeID] = id
	if err := v.copyInto(ctx, f, engine.VolumeAt(source, forkDir, labels)); err != nil {
		err = fmt.Errorf("copy volume %s on %s: %w", v.name, v.Host, err)
		return plugin.Volume{}, errors.Join(err, v.RemoveForks(context.WithoutCancel(ctx), f.Name))
	}
	return plugin.Volume{Name: f.Name, Source: source, Host: v.Host, Machine: v.Machine, ID: id}, nil
}

func (v *Volume) forkLabels(name string) map[string]string {
	labels := engine.VolumeLabels(v.app)
	labels[labelFork] = name
	return labels
}

// RemoveForks removes the volumes that Fork has made under a name, and ends the containers that still fill them. A volume
// that an app mounts stays: it is of a workspace that the servers have forgotten in a restore.
func (v *Volume) RemoveForks(ctx context.Context, name string) error {
	labels := v.forkLabels(name)
	copiers, err := v.engine.Containers(ctx, labels)
	if err != nil {
		return err
	}
	if err := v.engine.RemoveContainers(ctx, copiers); err != nil {
		return err
	}
	found, err := v.engine.VolumeList(ctx, client.VolumeListOptions{Filters: engine.WithLabels(labels)})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, old := range found.Items {
		if err := engine.RemoveVolume(ctx, v.engine, old.Name); err != nil && !errdefs.IsConflict(err) {
			return err
		}
	}
	return nil
}

// copyInto runs the container that copies the files.
func (v *Volume) copyInto(ctx context.Context, f Fork, target mount.Mount) error {
	name, err := v.importCopier(ctx, f.Entrypoint)
	if err != nil {
		return err
	}
	// What cannot be removed here is removed with the workspace.
	uncanceled := context.WithoutCancel(ctx)
	defer func() { _, _ = v.engine.ImageRemove(uncanceled, name, client.ImageRemoveOptions{PruneChildren: true}) }()

	from := DataDir
	host := &container.HostConfig{
		NetworkMode: network.NetworkNone,
		LogConfig:   container.LogConfig{Type: "json-file"},
		Mounts:      []mount.Mount{target},
	}
	if f.From != nil {
		from = ScratchDir + DataDir
		host.VolumesFrom = []string{f.From.id}
	} else {
		host.Mounts = append(host.Mounts, engine.ReadOnly(engine.VolumeAt(v.name, DataDir, nil)))
	}
	config := &container.Config{
		Image:      name,
		Entrypoint: []string{copier, "--clone", from, forkDir},
		Env:        engine.EntrypointCommand("--clone").Env,
		Labels:     v.forkLabels(f.Name),
	}
	created, err := v.engine.CreateContainer(ctx, client.ContainerCreateOptions{Config: config, HostConfig: host})
	if err != nil {
		return errs.New(errs.Invalid, "create a container: %w", err)
	}
	defer func() {
		_, _ = v.engine.ContainerRemove(uncanceled, created.ID, client.ContainerRemoveOptions{Force: true})
	}()
	if err := v.engine.StartContainers(ctx, []container.Summary{{ID: created.ID}}); err != nil {
		return err
	}
	ended := client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning}
	exit := v.engine.ContainerWait(ctx, created.ID, ended)
	select {
	case err := <-exit.Error:
		return errs.New(errs.Unavailable, "wait for the container: %w", err)
	case result := <-exit.Result:
		if result.StatusCode != 0 || result.Error != nil {
			complaint := strings.TrimSpace(v.engine.ContainerTail(ctx, created.ID, "3"))
			return errs.New(errs.Conflict, "exit code %d: %s", result.StatusCode, complaint)
		}
		return nil
	}
}

// importCopier makes an image that has only the entrypoint, so that a fork needs no registry. It returns its name.
func (v *Volume) importCopier(ctx context.Context, find plugin.Binary) (string, error) {
	program, err := v.engine.ReadEntrypoint(ctx, find)
	if err != nil {
		return "", err
	}
	name := image.Repository(v.app) + "-copier:" + ids.New()
	file := engine.File{Name: copier[1:], Mode: 0o755, Content: program}
	if err := file.Import(ctx, v.engine, name, "LABEL "+image.BuildLabel+"="+image.BuildID(v.app)); err != nil {
		return "", errs.New(errs.Unavailable, "make an image of the entrypoint: %w", err)
	}
	return name, nil
}
