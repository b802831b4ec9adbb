package dockervolume

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/shorten"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const (
	labelToolbox = "waypoint.toolbox" // the name of the volume that the container is for
	// toolboxMain is the main process of a toolbox. It ends when its input is closed, which also happens if the runner
	// is killed. Before it ends, it interrupts the running command, so that restic removes its locks, and it waits for
	// swapScript, which must not be interrupted.
	toolboxMain = `cat >/dev/null
		for i in 1 2 3 4 5; do [ -s /tmp/pid ] && kill -INT "$(cat /tmp/pid)" || break; sleep 1; done 2>/dev/null
		while [ -e /tmp/busy ]; do sleep 1; done`
	closeTimeout = 20 * time.Second // how long Close waits for the container's removal
)

// Toolbox is a container that runs commands for a job, as root and in the machine's network. The variables of these
// commands are not part of the container's configuration, so "docker inspect" does not show them.
type Toolbox struct {
	engine *engine.Engine
	id     string
	input  client.ContainerAttachResult
}

// startToolbox starts a toolbox for the volume. The toolbox's anonymous volumes are removed with it.
func (v *Volume) startToolbox(ctx context.Context, image string, host container.HostConfig) (*Toolbox, error) {
	artifact := &plugin.Artifact{Image: &plugin.Image{Name: image, Pushed: true}}
	if _, err := v.engine.Images.Provide(ctx, artifact, v.output); err != nil {
		return nil, errs.New(errs.Invalid,
			`%w; load it into the Docker engine, or set "image" in the backup block`, err)
	}
	host.NetworkMode = network.NetworkHost
	host.AutoRemove = true
	host.LogConfig = container.LogConfig{Type: "none"}
	config := &container.Config{
		Image:       image,
		Entrypoint:  []string{"sh", "-c", toolboxMain},
		User:        "0",
		Labels:      map[string]string{labelToolbox: v.name},
		OpenStdin:   true,
		StdinOnce:   true,
		AttachStdin: true,
		// Restic removes the lock of an ended process only on a host with the same name.
		Hostname: "waypoint",
	}
	created, err := v.engine.CreateContainer(ctx, client.ContainerCreateOptions{Config: config, HostConfig: &host})
	if err != nil {
		return nil, errs.New(errs.Invalid, "create a container of image %s: %w", image, err)
	}
	t := &Toolbox{engine: v.engine, id: created.ID}
	if err := t.start(ctx); err != nil {
		// The error of the start says more than an error of the removal.
		_ = v.engine.RemoveContainers(context.WithoutCancel(ctx), []container.Summary{{ID: t.id}})
		return nil, errs.New(errs.Invalid, "start a shell in image %s: %w", image, err)
	}
	return t, nil
}

// RemoveUnstarted removes the toolboxes and helpers that an interrupted job has created for the volume, or with it, but
// never started. Only those that run end by themselves.
func (v *Volume) RemoveUnstarted(ctx context.Context) error {
	options := client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", labelToolbox)}
	found, err := v.engine.ContainerList(ctx, options)
	if err != nil {
		return errs.New(errs.Unavailable, "list the containers of volume %s: %w", v.name, err)
	}
	stays := func(c container.Summary) bool {
		hasVolume := slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Name == v.name })
		return c.State != container.StateCreated || (!hasVolume && c.Labels[labelToolbox] != v.name)
	}
	return v.engine.RemoveContainers(ctx, slices.DeleteFunc(found.Items, stays))
}

// start attaches to the container's input, which keeps toolboxMain running, and starts the container.
func (t *Toolbox) start(ctx context.Context) error {
	options := client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true}
	input, err := t.engine.ContainerAttach(ctx, t.id, options)
	if err != nil {
		return err
	}
	if _, err := t.engine.ContainerStart(ctx, t.id, client.ContainerStartOptions{}); err != nil {
		input.Close()
		return err
	}
	t.input = input
	return nil
}

// Run runs a command with additional variables, and returns its exit code. If ctx ends first, the command runs on until
// Close interrupts it.
func (t *Toolbox) Run(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	// The shell leaves the command's PID where toolboxMain looks for it.
	recordPID := []string{"sh", "-c", `echo $$ >/tmp/pid && exec "$@"`, "sh"}
	return t.exec(ctx, append(recordPID, command...), env, stdout, stderr)
}

// Demand runs a command, and fails with its last lines unless it succeeds.
func (t *Toolbox) Demand(ctx context.Context, output io.Writer, command ...string) error {
	var complaint shorten.Tail
	code, err := t.Run(ctx, command, nil, output, io.MultiWriter(output, &complaint))
	if err == nil && code != 0 {
		err = complaint.Explain(fmt.Errorf("exit code %d", code))
	}
	return err
}

// exec runs a command that Close does not interrupt.
func (t *Toolbox) exec(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	return t.engine.Exec(ctx, t.id, client.ExecCreateOptions{Cmd: command, Env: env}, stdout, stderr)
}

// Close ends the container, and waits some time until the engine has removed it. It works even if ctx has ended.
func (t *Toolbox) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	options := client.ContainerWaitOptions{Condition: container.WaitConditionRemoved}
	removed := t.engine.ContainerWait(ctx, t.id, options)
	t.input.Close()
	select {
	case <-removed.Result:
	case <-removed.Error:
	}
}
