package command

import (
	"context"
	"fmt"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/api/jobpb"
	"waypoint/command/oldhost"
	"waypoint/runner/images"
	"waypoint/runner/plugin/image"
	"waypoint/runner/projectfile"
)

// sendImages gives the cluster the images of the plan, and adds them to the work of the import's jobs.
func (i *importer) sendImages(ctx context.Context) error {
	for _, old := range i.plan.Images {
		if err := i.sendImage(ctx, old); err != nil {
			return fmt.Errorf("copy image %s: %w", old.Name, err)
		}
		i.work.Images = append(i.work.Images, &jobpb.ImportedImage{
			App: projectfile.CanonicalName(old.Service), Name: old.Name, Digest: i.dir.Images[old.ID], OriginDigest: old.Digest,
		})
	}
	return nil
}

func (i *importer) sendImage(ctx context.Context, old oldhost.Image) error {
	ctx, stop := i.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	if images.Has(ctx, i.cc, i.dir.Images[old.ID]) {
		return nil
	}
	i.notef("Copying the image %s.", old.Name)
	temp, err := os.MkdirTemp("", "waypoint-import-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	var saved v1.Image
	err = i.site.SaveImage(ctx, old.ID, func(archive io.Reader) (err error) {
		saved, err = image.FromArchive(archive, temp)
		return err
	})
	if err == nil {
		i.dir.Images[old.ID], err = images.Send(ctx, i.cc, saved, temp)
	}
	if err != nil {
		return interruptedOr(ctx, err)
	}
	return i.dir.Save()
}
