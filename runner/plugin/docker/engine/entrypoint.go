package engine

import (
	"archive/tar"
	"bytes"
	"context"
	"os"
	"path"
	"slices"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// ReadEntrypoint reads the entrypoint for the engine's own platform.
func (e *Engine) ReadEntrypoint(ctx context.Context, find plugin.Binary) ([]byte, error) {
	version, err := e.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "ask the Docker engine for its architecture: %w", err)
	}
	file, err := find(version.Os, version.Arch)
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(file)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the entrypoint: %w", err)
	}
	return program, nil
}

// CopyEntrypoint writes the program to a directory of a container.
func (e *Engine) CopyEntrypoint(ctx context.Context, id, dir string, program []byte) error {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	file := &tar.Header{Typeflag: tar.TypeReg, Name: path.Base(image.EntrypointPath), Mode: 0o755, Size: int64(len(program))}
	if err := w.WriteHeader(file); err != nil {
		return err
	}
	if _, err := w.Write(program); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	_, err := e.CopyToContainer(ctx, id, client.CopyToContainerOptions{DestinationPath: dir, Content: &archive})
	return err
}

// EntrypointCommand runs the entrypoint of a container with an option. One of release 0.1, which a pushed image may have, takes that for a
// command: it must not attach as another instance, nor try again.
func EntrypointCommand(option string) client.ExecCreateOptions {
	return client.ExecCreateOptions{
		Cmd: []string{image.EntrypointPath, option}, WorkingDir: "/",
		Env: []string{"WAYPOINT_ENTRYPOINT_DISABLE=1", "WAYPOINT_ENTRYPOINT_RESTART=never"},
	}
}

// ownHosts lets a container that runs as another user than root write its /etc/hosts, which lasts over restarts. If that fails, its
// entrypoint says so when it matters. An entrypoint that the image has elsewhere is not run as root: the app may have replaced it.
func ownHosts(ctx context.Context, e *Engine, id string) {
	found, err := e.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	c := found.Container
	if err != nil || slices.Contains([]string{"", "0", "root"}, c.Config.User) || c.HostConfig.ReadonlyRootfs || c.Path != image.EntrypointPath {
		return
	}
	options := EntrypointCommand("--own-hosts")
	options.User = "0"
	made, err := e.ExecCreate(ctx, id, options)
	if err == nil {
		_, _ = e.ExecStart(ctx, made.ID, client.ExecStartOptions{Detach: true})
	}
}

// PrepareTasks lets the entrypoints in the containers that a swarm starts on this machine correct the names of apps, whatever
// their user. It returns when ctx ends, and outlasts restarts of the engine.
func PrepareTasks(ctx context.Context) {
	for pause := backoff.New(time.Second, 15*time.Second); ; {
		if e, err := Connect(ctx); err == nil {
			prepareTasks(ctx, e)
			e.Close()
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

// prepareTasks is PrepareTasks until the engine fails.
func prepareTasks(ctx context.Context, e *Engine) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks := func() client.Filters { return client.Filters{}.Add("label", LabelNames, LabelTask) }
	stream := e.Events(ctx, client.EventsListOptions{Filters: tasks().Add("type", string(events.ContainerEventType)).Add("event", string(events.ActionStart))})
	found, err := e.ContainerList(ctx, client.ContainerListOptions{Filters: tasks()})
	if err != nil {
		return
	}
	for _, c := range found.Items {
		ownHosts(ctx, e, c.ID)
	}
	for {
		select {
		case event := <-stream.Messages:
			ownHosts(ctx, e, event.Actor.ID)
		case <-stream.Err:
			return
		}
	}
}
