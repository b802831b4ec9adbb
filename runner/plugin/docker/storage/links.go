package storage

import (
	"archive/tar"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// The entrypoint cannot write configuration files to a read-only root file system, and their secrets must stay out of
// images. So the image gets a link for each file, which leads into engine.FilesMount.

// LinkedFiles returns the paths of the configuration files that need a link.
func (s Spec) LinkedFiles(req *plugin.DeployRequest) []string {
	if !s.ReadOnly || req.Entrypoint.Binary == nil {
		return nil
	}
	mounts, _ := s.Mounts(req.App) // The mounts have been checked with the body.
	mounts = append(mounts, mount.Mount{Target: "/dev"})
	return slices.DeleteFunc(slices.Clone(req.Entrypoint.Files), func(file string) bool {
		return slices.ContainsFunc(mounts, func(m mount.Mount) bool { return isWithin(m.Target, file) })
	})
}

// AddLinks returns the ID of a new image without a tag, which is the base with the links for these files.
func AddLinks(ctx context.Context, e *engine.Engine, base *engine.Image, files []string) (imageID string, err error) {
	err = withContainer(ctx, e, base, nil, func(id string) error {
		if err := copyFiles(ctx, e, id, func(w *tar.Writer) error { return writeLinks(w, files) }); err != nil {
			return err
		}
		committed, err := e.ContainerCommit(ctx, id, client.ContainerCommitOptions{})
		imageID = committed.ID
		return err
	})
	if err != nil {
		return "", fmt.Errorf("add links for the configuration files to image %s: %w", base.Name, err)
	}
	return imageID, nil
}

// writeLinks writes the links to an archive, and the directory from which their volume takes its permissions.
func writeLinks(archive *tar.Writer, files []string) error {
	if len(files) == 0 {
		return nil
	}
	dir := engine.FilesMount().Target
	for _, file := range files {
		link := &tar.Header{Typeflag: tar.TypeSymlink, Name: file[1:], Linkname: path.Join(dir, file), Mode: 0o777}
		if err := archive.WriteHeader(link); err != nil {
			return err
		}
	}
	return archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir[1:], Mode: 0o1777})
}
