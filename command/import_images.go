package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/jobpb"
	"waypoint/command/oldhost"
	"waypoint/errs"
	"waypoint/machine/admin/ssh"
	"waypoint/runner/images"
	"waypoint/runner/plugin/image"
	"waypoint/runner/projectfile"
)

// sendImages gives the cluster the images of the plan, and adds them to the work of the import's jobs.
func (i *importer) sendImages(ctx context.Context) error {
	for _, old := range i.plan.Images {
		digest, err := i.sendImage(ctx, old)
		if err != nil {
			return fmt.Errorf("copy image %s: %w", old.Name, err)
		}
		i.work.Images = append(i.work.Images, &jobpb.ImportedImage{
			App: projectfile.CanonicalName(old.Service), Name: old.Name, Digest: digest,
			OriginDigest: old.Digest(i.dir.ImageSources[old.ID]),
		})
	}
	return nil
}

// sendImage returns the digest that an image has in the cluster.
func (i *importer) sendImage(ctx context.Context, old oldhost.Image) (string, error) {
	ctx, stop := i.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	for _, key := range []string{old.ID, old.Container} {
		if images.Has(ctx, i.cc, i.dir.Images[key]) {
			return i.dir.Images[key], nil
		}
	}
	i.notef("Copying the image %s.", old.Name)
	temp, err := os.MkdirTemp("", "waypoint-import-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(temp)
	key := old.ID
	saved, err := i.saveImage(ctx, old, temp)
	_, isRefused := errors.AsType[*ssh.ExitError](err)
	if isRefused || errs.Is(err, errs.NotFound) {
		i.notef("The old host cannot save it (%v), so the container's files and settings become the image.", err)
		key = old.Container
		saved, err = i.exportImage(ctx, old, temp)
	}
	if err == nil {
		i.dir.Images[key], err = images.Send(ctx, i.cc, saved, temp)
	}
	if err != nil {
		return "", interruptedOr(ctx, err)
	}
	return i.dir.Images[key], i.dir.Save()
}

// saveImage reads an image into the directory temp, and notes where the old host has got it.
func (i *importer) saveImage(ctx context.Context, old oldhost.Image, temp string) (saved v1.Image, err error) {
	if old.Lost {
		return nil, errs.New(errs.NotFound, "it is gone, or lacks a layer")
	}
	if i.dir.ImageSources == nil {
		i.dir.ImageSources = map[string][]string{}
	}
	err = i.site.SaveImage(ctx, old.ID, func(archive io.Reader) (err error) {
		saved, i.dir.ImageSources[old.ID], err = image.FromArchiveWithSources(archive, temp)
		return err
	})
	return saved, err
}

// exportImage makes an image of a container. Unlike "docker commit", it needs no image and changes nothing on the host.
func (i *importer) exportImage(ctx context.Context, old oldhost.Image, temp string) (v1.Image, error) {
	arch, settings, err := i.site.ExportSettings(ctx, old)
	if err != nil {
		return nil, err
	}
	write := func(to io.Writer) error { return i.site.ExportFiles(ctx, old, to) }
	files, err := image.FileLayer(filepath.Join(temp, "container"), write)
	if err != nil {
		return nil, fmt.Errorf("export the container: %w; if that persists, create it anew on the old host", err)
	}
	empty, err := image.Scratch("linux", arch)
	if err != nil {
		return nil, err
	}
	return image.Append(empty, files, "waypoint import", settings)
}
