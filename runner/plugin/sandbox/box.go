package sandbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/confined"
	"waypoint/runner/engine"
)

const (
	labelSandbox = "waypoint.sandbox"
	shell        = "/bin/sh"

	// mainScript is the first process of a container. Its input ends when the runner ends in any way. It then stays for
	// as long as the engine may need to stop the steps of an interrupted build: see Build.
	mainScript = "cat >/dev/null; sleep 3"
	// mainUser is not the user of commands, so that they cannot keep the container alive.
	mainUser = "65533:65533"

	removeTimeout = time.Minute
	// abandonedAge is the age from which a container that has not started counts as left by a killed runner.
	abandonedAge = 10 * time.Minute
)

// box is a running container with the machine's programs.
type box struct {
	engine *engine.Engine
	id     string
	input  client.ContainerAttachResult
}

// start starts a container with further mounts. It adds to the labels.
func start(ctx context.Context, e *engine.Engine, labels map[string]string, mounts []mount.Mount) (*box, error) {
	removeAbandoned(ctx, e)
	image, err := provideImage(ctx, e)
	if err != nil {
		return nil, err
	}
	labels[labelSandbox] = "true"
	options := client.ContainerCreateOptions{
		Config: &container.Config{
			Image:       image,
			Entrypoint:  []string{shell, "-c", mainScript},
			User:        mainUser,
			Labels:      labels,
			OpenStdin:   true,
			StdinOnce:   true,
			AttachStdin: true,
		},
		HostConfig: &container.HostConfig{
			Mounts:     append(programMounts(), mounts...),
			AutoRemove: true,
			CapDrop:    []string{"ALL"},
			// With SELinux's label for containers, or with remapped users, the job's files would be unreadable.
			SecurityOpt: []string{"no-new-privileges", "label=disable"},
			UsernsMode:  "host",
			Init:        new(bool), // The engine could not put its init program into the read-only /sbin.
			LogConfig:   container.LogConfig{Type: "none"},
		},
	}
	// The container that stands for a confined build must outlive that build's steps.
	if labels[confined.Label] != confined.Build {
		if err := Limit(ctx, e.Client, labels, options.HostConfig); err != nil {
			return nil, err
		}
	}
	// The engine would create the container for a canceled call too, and nobody would learn its ID.
	created, err := e.ContainerCreate(context.WithoutCancel(ctx), options)
	if err != nil {
		return nil, fmt.Errorf("create the container: %w", err)
	}
	b := &box{engine: e, id: created.ID}
	b.input, err = e.ContainerAttach(ctx, b.id, client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true})
	if err == nil {
		_, err = e.ContainerStart(ctx, b.id, client.ContainerStartOptions{})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the container: %w", err), b.remove(ctx))
	}
	return b, nil
}

// remove kills the container's processes, and removes it. It works even if ctx has ended.
func (b *box) remove(ctx context.Context) error {
	if b.input.Conn != nil {
		defer b.input.Close()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	_, err := b.engine.ContainerRemove(ctx, b.id, client.ContainerRemoveOptions{Force: true})
	isBeingRemoved := errdefs.IsConflict(err)
	if err != nil && !errdefs.IsNotFound(err) && !isBeingRemoved {
		return errs.New(errs.Unavailable, "remove container %.12s: %w", b.id, err)
	}
	return nil
}

// removeAbandoned removes the containers whose runner was killed before it started them. The engine removes all others.
// After a failure, the next command tries again.
func removeAbandoned(ctx context.Context, e *engine.Engine) {
	list, _ := e.Containers(ctx, map[string]string{labelSandbox: "true"})
	for _, c := range list {
		if c.State == container.StateCreated && time.Since(time.Unix(c.Created, 0)) > abandonedAge {
			_, _ = e.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{})
		}
	}
}
