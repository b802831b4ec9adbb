package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/internal/pid1"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

const envRestarted = "WAYPOINT_ENTRYPOINT_RESTARTED"

// planLaunch is newLaunch, but looks into the image where that matters.
//
// An init system that is PID 1 exits with code 0 whenever it is stopped, also for a restart or a reboot. So for an app
// that is only such an init system, that code cannot mean that the work is done, and may_exit does not apply.
func planLaunch(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, image imageSettings, portTaken bool,
) (*launch, error) {
	l, err := newLaunch(req, body, image, portTaken)
	if err != nil || req.Lifetime != plugin.MayExit || len(body.Command) > 0 || !startsInit(ctx, e, req, body, l) {
		return l, err
	}
	keepsRunning := *req
	keepsRunning.Lifetime = plugin.KeepsRunning
	return newLaunch(&keepsRunning, body, image, portTaken)
}

// startsInit reports whether the entrypoint will leave PID 1 to its command. It returns false if the engine cannot
// show the image's files.
func startsInit(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch) bool {
	argv := slices.Concat(l.entrypoint, l.command)
	if req.Entrypoint.Binary == nil || !image.StartsEntrypoint(argv) {
		return false
	}
	if yields, err := strconv.ParseBool(body.StaticEnvironment[plugin.EnvYield]); err == nil {
		return yields
	}
	command := argv[1:] // what the entrypoint starts
	if len(command) > 0 && command[0] == "--" {
		command = command[1:]
	}
	return pid1.Suspect(command) && initOf(ctx, e, req, body, l, command) != ""
}

// initOf returns the init system that a command starts in the artifact's image, or "".
func initOf(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch, argv []string,
) string {
	mounts, err := body.spec().Mounts(req.App)
	if err != nil {
		return ""
	}
	found, err := e.Images.Provide(ctx, req.Artifact, req.Output)
	if err != nil {
		return ""
	}
	// The files of an image can be read only through a container. This container never starts.
	config := &container.Config{Image: found.Name, Entrypoint: argv, Labels: l.labels}
	reader, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config})
	if err != nil {
		return ""
	}
	defer func() {
		options := client.ContainerRemoveOptions{RemoveVolumes: true}
		_, _ = e.ContainerRemove(context.WithoutCancel(ctx), reader.ID, options)
	}()
	read := func(name string) *pid1.File {
		for _, m := range mounts {
			if strings.HasPrefix(name+"/", path.Clean(m.Target)+"/") {
				return nil // The mount hides the image's file from the instances.
			}
		}
		return readHead(ctx, e, reader.ID, name)
	}
	command := pid1.Command{Argv: argv, Dir: found.Config.WorkingDir, Read: read}
	for _, entry := range slices.Concat(found.Config.Env, l.env) {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			command.Path = value
		}
	}
	return command.Init()
}

// readHead is pid1.Command.Read for the files of a container.
func readHead(ctx context.Context, e *engine.Engine, id, name string) *pid1.File {
	found, err := e.ContainerStatPath(ctx, id, client.ContainerStatPathOptions{Path: name})
	if err != nil {
		return nil
	}
	name = cmp.Or(found.Stat.LinkTarget, name) // The engine has followed all links.
	copied, err := e.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: name})
	if err != nil {
		return nil
	}
	defer copied.Content.Close()
	archive := tar.NewReader(copied.Content)
	if header, err := archive.Next(); err != nil || header.Typeflag != tar.TypeReg {
		return nil
	}
	head, err := io.ReadAll(io.LimitReader(archive, pid1.MaxHead))
	if err != nil {
		return nil
	}
	return &pid1.File{Path: name, Head: head}
}
