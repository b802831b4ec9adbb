package dockervolume

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/filetree"
	"waypoint/internal/ids"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const (
	// helperImage has only the entrypoint, so that reaching files needs neither a registry nor the image of an app.
	helperImage = "waypoint-files:latest"
	stagedDir   = ScratchDir + DataDir
	// abortTimeout is how long a helper may go on without its user.
	abortTimeout = 2 * time.Second
)

// Files is the input of Volume.Serve. Without SnapshotDir, Backup and Stages, it selects the volume's present files.
type Files struct {
	Path        string         // the user reaches only what is at or below it
	Writes      bool           // the user may change the files
	Copies      *plugin.Volume // is set for a volume with copies, of which this machine is the writer
	SnapshotDir string         // a directory of the machine
	Backup      *Toolbox       // a toolbox from Scratch that has the files in ScratchDir + DataDir
	Stages      bool           // selects the staged volume, for a later Replace
	Entrypoint  plugin.Binary
	// Subpaths has the subpaths of a volume with copies, by the paths at which this machine shows them.
	Subpaths map[string]string
}

// staged returns the name of the volume that collects the files of a replacement. It outlives a broken connection.
func (v *Volume) staged() string { return v.name + ".waypoint-incoming" }

// RemoveStaged deletes the staged volume.
func (v *Volume) RemoveStaged(ctx context.Context) error {
	return engine.RemoveVolume(ctx, v.engine, v.staged())
}

// checkOwner refuses a plain volume that the job's apps could not mount. A developer can record any name as a volume.
func (v *Volume) checkOwner() error {
	name := v.name
	labels := v.inventory.Volumes[name].Labels
	generation := engine.VolumeLabels(v.app)[engine.LabelWorkspaceGeneration]
	switch {
	case engine.IsInternalVolume(name, labels):
		return errs.New(errs.PermissionDenied, "the Docker volume %s belongs to Waypoint", name)
	case engine.OwnerOf(labels).Is(v.app) && labels[engine.LabelWorkspaceGeneration] == generation:
		return nil
	}
	return v.app.Require(allowance.OtherVolumes, "the volume "+name+", which this workspace has not made")
}

// Serve answers the calls of a filetree.Remote. It returns nil once the user has committed and the files are synced.
// It may leave a call of user.Recv behind, which ends with the connection.
func (v *Volume) Serve(ctx context.Context, f Files, user filetree.Conn) error {
	if f.Copies == nil && f.Backup == nil && f.SnapshotDir == "" {
		if err := v.checkOwner(); err != nil {
			return err
		}
	}
	data := engine.VolumeAt(v.name, DataDir, nil)
	if f.SnapshotDir != "" {
		data = mount.Mount{Type: mount.TypeBind, Source: f.SnapshotDir, Target: DataDir}
	} else if f.Copies != nil {
		data = copiesMount(*f.Copies)
	}
	data.ReadOnly = !f.Writes || f.Stages
	args := []string{"--read-files", DataDir, f.Path}
	host := container.HostConfig{Mounts: []mount.Mount{data}}
	switch {
	case f.Backup != nil:
		host = container.HostConfig{VolumesFrom: []string{f.Backup.id + ":ro"}}
		args = []string{"--read-files", stagedDir, f.Path}
	case f.Stages:
		if left, exists := v.inventory.Volumes[v.staged()]; exists && !engine.OwnerOf(left.Labels).Is(v.app) {
			return errs.New(errs.Conflict, "the Docker volume %s on %s is not of this workspace: remove it", left.Name, v.Host)
		}
		host.Mounts = append(host.Mounts, engine.VolumeAt(v.staged(), stagedDir, engine.VolumeLabels(v.app)))
		args = []string{"--stage-files", stagedDir, DataDir}
	case f.Writes:
		mounted, err := v.mountedSubpaths(ctx, f.Subpaths)
		if err != nil {
			return err
		}
		args = append([]string{"--write-files", DataDir, f.Path}, mounted...)
	}
	return v.demand(ctx, f.Entrypoint, host, user, args...)
}

// mountedSubpaths returns those of Files.Subpaths that running containers can write to through a bind. Such a container
// would go on writing to a file that was replaced.
func (v *Volume) mountedSubpaths(ctx context.Context, subpaths map[string]string) (mounted []string, err error) {
	if len(subpaths) == 0 {
		return nil, nil
	}
	running, err := v.engine.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the containers of volume %s: %w", v.name, err)
	}
	for _, c := range running.Items {
		for _, m := range c.Mounts {
			if subpath, found := subpaths[m.Source]; found && m.RW {
				mounted = append(mounted, subpath)
			}
		}
	}
	return mounted, nil
}

func copiesMount(v plugin.Volume) mount.Mount {
	data := engine.WithCopies(engine.VolumeAt(v.Source, DataDir, nil), v.ID, v.Path)
	data.VolumeOptions.NoCopy = true
	return data
}

// createHelper creates a container in which the entrypoint works on files, as root and without a network.
func (v *Volume) createHelper(
	ctx context.Context, find plugin.Binary, host container.HostConfig, args []string,
) (id string, err error) {
	program, err := v.engine.ReadEntrypoint(ctx, find)
	if err != nil {
		return "", err
	}
	image, err := engine.File{Name: copier[1:], Mode: 0o755, Content: program}.Provide(ctx, v.engine, helperImage)
	if err != nil {
		return "", errs.New(errs.Conflict, "make an image of the entrypoint: %w", err)
	}
	host.NetworkMode = network.NetworkNone
	host.AutoRemove = true
	host.LogConfig = container.LogConfig{Type: "none"}
	config := &container.Config{
		Image:       image,
		Entrypoint:  append([]string{copier}, args...),
		Env:         engine.EntrypointCommand("").Env,
		User:        "0",
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
		Labels:      map[string]string{labelToolbox: v.name},
		OpenStdin:   true,
		StdinOnce:   true,
		AttachStdin: true,
	}
	name := "waypoint-volume-cp-" + ids.New() // Deployments and restores name a container that is in their way.
	created, err := v.engine.CreateContainer(ctx, client.ContainerCreateOptions{Name: name, Config: config, HostConfig: &host})
	if err != nil {
		return "", errs.New(errs.Conflict, "create a container for volume %s: %w", v.name, err)
	}
	return created.ID, nil
}

// runHelper connects a helper's input and output to a user, who may be nil. It returns the helper's exit code
// once the engine has removed the container.
func (v *Volume) runHelper(ctx context.Context, id string, user filetree.Conn, stderr io.Writer) (code int, err error) {
	uncanceled, release := context.WithCancel(context.WithoutCancel(ctx))
	defer release()
	defer func() { _, _ = v.engine.ContainerRemove(uncanceled, id, client.ContainerRemoveOptions{Force: true}) }()
	streams := client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true}
	attached, err := v.engine.ContainerAttach(ctx, id, streams)
	if err != nil {
		return 0, errs.New(errs.Unavailable, "attach to a container: %w", err)
	}
	defer attached.Close()
	exit := v.engine.ContainerWait(uncanceled, id, client.ContainerWaitOptions{Condition: container.WaitConditionRemoved})
	if _, err := v.engine.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		return 0, errs.New(errs.Conflict, "start a container for volume %s: %w", v.name, err)
	}
	// The end of its input lets the helper remove its draft.
	stopWatching := context.AfterFunc(ctx, attached.Close)
	defer stopWatching()

	output, stdout := io.Pipe()
	pipes := &filetree.Pipes{In: output, Out: attached.Conn}
	var answering sync.WaitGroup
	if user == nil {
		output.Close()
	} else {
		go func() {
			relay(user, pipes)
			_ = attached.CloseWrite()
		}()
		answering.Go(func() {
			relay(pipes, user)
			output.Close()
		})
	}
	_, err = stdcopy.StdCopy(stdout, stderr, attached.Reader)
	stdout.Close()
	answering.Wait()
	attached.Close()
	var patience <-chan time.Time
	if err != nil && user != nil {
		patience = time.After(abortTimeout)
	}
	select {
	case result := <-exit.Result:
		return int(result.StatusCode), nil
	case err = <-exit.Error:
	case <-patience:
	}
	return 0, errs.New(errs.Unavailable, "wait for the container with the files: %w", err)
}

// relay passes messages on until either side fails.
func relay(from, to filetree.Conn) {
	for {
		message, err := from.Recv()
		if err != nil || to.Send(message) != nil {
			return
		}
	}
}
