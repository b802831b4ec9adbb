package dockervolume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// copyCommand returns a command for a toolbox that copies all files of one directory into another. The command is the
// entrypoint, because the cp of an image may fill the holes of sparse files. A restore must not depend on the
// entrypoint, so cp is the fallback.
func (v *Volume) copyCommand(ctx context.Context, t *Toolbox, find plugin.Binary) string {
	command, err := t.installCopier(ctx, find)
	if err != nil {
		fmt.Fprintf(v.output,
			"copying with the image's cp, which may fill sparse files and drop extended attributes: %v\n", err)
		return "cp -a"
	}
	return command
}

// installCopier puts the entrypoint into the toolbox, and returns the command with which it copies.
func (t *Toolbox) installCopier(ctx context.Context, find plugin.Binary) (string, error) {
	if find == nil {
		return "", errors.New("there is no entrypoint")
	}
	program, err := t.engine.ReadEntrypoint(ctx, find)
	if err != nil {
		return "", err
	}
	const dir = "/tmp"
	if err := t.engine.CopyEntrypoint(ctx, t.id, dir, program); err != nil {
		return "", fmt.Errorf("copy the entrypoint into a container: %w", err)
	}
	command := path.Join(dir, path.Base(image.EntrypointPath)) + " --copy"
	// The entrypoint of an earlier release does not know the option, so the command is tried on empty directories.
	trial := "mkdir /tmp/from /tmp/to && " + command + " /tmp/from /tmp/to"
	code, err := t.exec(ctx, []string{"sh", "-c", trial}, nil, io.Discard, io.Discard)
	if err == nil && code != 0 {
		err = fmt.Errorf("the entrypoint exited with code %d: install the one of this release", code)
	}
	return command, err
}
