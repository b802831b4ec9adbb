package dockervolume

import (
	"context"
	"io"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

const (
	labelToolbox = "waypoint.toolbox" // the volume that the container is for
	// toolboxMain ends with its input, so also if the runner is killed. First it interrupts the command, so that restic
	// removes its locks, and waits for a script that must not be interrupted.
	toolboxMain = `cat >/dev/null
		for i in 1 2 3 4 5; do [ -s /tmp/pid ] && kill -INT "$(cat /tmp/pid)" || break; sleep 1; done 2>/dev/null
		while [ -e /tmp/busy ]; do sleep 1; done`
	toolboxEnd = 20 * time.Second // how long Close waits
)

// Toolbox is a container that runs commands for a job, as root in the network of the machine. Their variables are
// not part of the container, so "docker inspect" does not show them.
type Toolbox struct {
	engine *engine.Engine
	id     string
	input  client.ContainerAttachResult
}

// toolbox starts a toolbox for a volume. Unnamed volumes are removed with it.
func (v *Volume) toolbox(ctx context.Context, image string, host container.HostConfig) (*Toolbox, error) {
	if _, err := v.engine.Images.Provide(ctx, &plugin.Artifact{Image: &plugin.Image{Name: image, Pushed: true}}, v.output); err != nil {
		return nil, errs.New(errs.Invalid, `%w; load it into the Docker engine, or set "image" in the backup block`, err)
	}
	host.NetworkMode, host.AutoRemove, host.LogConfig = network.NetworkHost, true, container.LogConfig{Type: "none"}
	created, err := v.engine.CreateContainer(ctx, client.ContainerCreateOptions{HostConfig: &host, Config: &container.Config{
		Image: image, Entrypoint: []string{"sh", "-c", toolboxMain}, User: "0", Labels: map[string]string{labelToolbox: v.name},
		OpenStdin: true, StdinOnce: true, AttachStdin: true,
		Hostname: "waypoint", // restic removes the locks of ended processes only on the host that has made them
	}})
	if err != nil {
		return nil, errs.New(errs.Invalid, "create a container of image %s: %w", image, err)
	}
	t := &Toolbox{engine: v.engine, id: created.ID}
	if t.input, err = v.engine.ContainerAttach(ctx, t.id, client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true}); err == nil {
		if _, err = v.engine.ContainerStart(ctx, t.id, client.ContainerStartOptions{}); err == nil {
			return t, nil
		}
		t.input.Close()
	}
	_ = v.engine.RemoveContainers(context.WithoutCancel(ctx), []container.Summary{{ID: t.id}}) // the first error says more
	return nil, errs.New(errs.Invalid, "start a shell in image %s: %w", image, err)
}

// volumeAt mounts a volume without the files that the image has there.
func volumeAt(name, target string, labels map[string]string) mount.Mount {
	return mount.Mount{Type: mount.TypeVolume, Source: name, Target: target, VolumeOptions: &mount.VolumeOptions{NoCopy: true, Labels: labels}}
}

// Run runs a command with more variables, and returns its exit code. If ctx ends first, Close interrupts the command.
func (t *Toolbox) Run(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	return t.exec(ctx, append([]string{"sh", "-c", `echo $$ >/tmp/pid && exec "$@"`, "sh"}, command...), env, stdout, stderr)
}

func (t *Toolbox) exec(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	return t.engine.Exec(ctx, t.id, client.ExecCreateOptions{Cmd: command, Env: env}, stdout, stderr)
}

// Close ends the container, and waits some time until the engine has removed it. Ctx may have ended.
func (t *Toolbox) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), toolboxEnd)
	defer cancel()
	removed := t.engine.ContainerWait(ctx, t.id, client.ContainerWaitOptions{Condition: container.WaitConditionRemoved})
	t.input.Close()
	select {
	case <-removed.Result:
	case <-removed.Error:
	}
}
