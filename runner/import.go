package runner

import (
	"context"
	"fmt"
	"runtime"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/runner/data"
	"waypoint/runner/engine"
	"waypoint/runner/images"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/tags"
)

// createVolumes makes volumes that users fill before any app has them. For an import it also pulls the images, so that
// the site is not down for that.
func createVolumes(ctx context.Context, o *operation) error {
	for _, imported := range o.Spec.GetImport().GetImages() {
		if _, err := chooseImported(ctx, o, imported, ""); err != nil {
			return err
		}
	}
	for _, name := range o.Spec.GetNewVolumes() {
		err := o.Stage("volume "+name, "", func() (string, error) { return data.Copies(o.Job, o.AppRef("")).Ensure(ctx, name) })
		if err != nil {
			return err
		}
	}
	return nil
}

// chooseImported pulls the image that an app has run on its old host, and returns it as the build of its tag.
func chooseImported(
	ctx context.Context, o *operation, imported *jobpb.ImportedImage, policy plugin.PullPolicy,
) (tags.Choice, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return tags.Choice{}, err
	}
	defer e.Close()
	source := registry.LoopbackAddr + "/" + images.SentRepository + "@" + imported.GetDigest()
	found, err := e.Images.Find(ctx, source, &plugin.Artifact{}, o.Output())
	if err != nil {
		return tags.Choice{}, fmt.Errorf("get the imported image %s: %w", imported.GetName(), err)
	}
	if found.Architecture != "" && found.Architecture != runtime.GOARCH {
		return tags.Choice{}, errs.New(errs.Invalid, "the image %s is for %s, and %s is an %s machine: "+
			`move the data with "waypoint volume cp" instead`, imported.GetName(), found.Architecture, o.Host, runtime.GOARCH)
	}
	origin := tags.Describe(imported.GetName(), found)
	origin.Digest = imported.GetOriginDigest()
	origin.PullPolicy = string(policy)
	return tags.Choice{Origin: origin, Chosen: &plugin.Chosen{ID: found.ID, Source: source, InCluster: true}}, nil
}
