package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/pid1"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/image"
)

// checkInit returns an error if the entrypoint would start an init system that must be PID 1 itself. It returns no
// error if the engine cannot show the image's files: the entrypoint checks again when it starts, and warns.
func checkInit(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch) error {
	argv := slices.Concat(l.entrypoint, l.command)
	if req.Entrypoint.Binary == nil || !image.StartsEntrypoint(argv) || !pid1.Suspect(argv) {
		return nil
	}
	command := argv[1:] // what the entrypoint starts
	if len(command) > 0 && command[0] == "--" {
		command = command[1:]
	}
	name := initOf(ctx, e, req, body, l, command)
	if name == "" {
		return nil
	}
	return errs.New(errs.Invalid,
		`use "docker": %q starts %s, which runs only as PID 1, and that is Waypoint's entrypoint: `+
			`add disable_entrypoint = true to the block of app %q, which then has no URL, logs, exec and `+
			`configuration; or start the app's program itself, with entrypoint = ["PROGRAM"] in use "docker"`,
		strings.Join(command, " "), name, req.App.Name)
}

// initOf returns the init system that a command starts in the artifact's image, or "".
func initOf(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch, argv []string,
) string {
	mounts, err := body.mounts(req.App)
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
