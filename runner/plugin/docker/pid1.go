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

// checkInit returns an error if the entrypoint would start an init system that must be PID 1 itself. If the
// engine cannot show the image's files, there is none: the entrypoint looks again, and warns.
func checkInit(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch) error {
	argv := slices.Concat(l.entrypoint, l.command)
	if req.Entrypoint.Binary == nil || !image.StartsEntrypoint(argv) || !pid1.Suspect(argv) {
		return nil
	}
	if argv = argv[1:]; len(argv) > 0 && argv[0] == "--" {
		argv = argv[1:]
	}
	name := initOf(ctx, e, req, body, l, argv)
	if name == "" {
		return nil
	}
	return errs.New(errs.Invalid, `use "docker": %q starts %s, which runs only as PID 1, and that is Waypoint's entrypoint: `+
		`add disable_entrypoint = true to the block of app %q, which then has no URL, logs, exec and configuration; `+
		`or start the app's program itself, with entrypoint = ["PROGRAM"] in use "docker"`, strings.Join(argv, " "), name, req.App.Name)
}

// initOf returns the init system that a command starts in the artifact's image, or "".
func initOf(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch, argv []string) string {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return ""
	}
	found, err := e.Images.Provide(ctx, req.Artifact, req.Output)
	if err != nil {
		return ""
	}
	// Files can be read only from a container. This one never starts.
	reader, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{Config: &container.Config{Image: found.Name, Entrypoint: argv, Labels: l.labels}})
	if err != nil {
		return ""
	}
	defer func() {
		_, _ = e.ContainerRemove(context.WithoutCancel(ctx), reader.ID, client.ContainerRemoveOptions{RemoveVolumes: true})
	}()
	command := pid1.Command{Argv: argv, Dir: found.Config.WorkingDir, Read: func(name string) *pid1.File {
		for _, m := range mounts {
			if strings.HasPrefix(name+"/", path.Clean(m.Target)+"/") {
				return nil // instances have another file there
			}
		}
		return readHead(ctx, e, reader.ID, name)
	}}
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
	name = cmp.Or(found.Stat.LinkTarget, name) // the engine has followed all links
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
