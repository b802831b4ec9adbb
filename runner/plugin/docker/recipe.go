package docker

import (
	"context"
	"encoding/json"
	"io"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Record implements plugin.Recorder. Backups keep the result, so the fields of Body must keep their names in JSON.
func (Platform) Record(
	ctx context.Context, current *plugin.Deployment, req *plugin.DeployRequest,
) (*plugin.Recipe, error) {
	body, err := decodeBody(req)
	if err != nil {
		return nil, err
	}
	data, err := decodeData(current.Data)
	if err != nil {
		return nil, err
	}
	canWriteFiles := req.Entrypoint.Binary != nil && !body.ReadOnly
	mounts := body.spec().Resolve(data.Plan, req, canWriteFiles)
	planned := *body
	planned.applyPlan(data)
	body.Volumes = mounts.Volumes
	body.Binds = mounts.Binds
	recipe := &plugin.Recipe{Files: mounts.Files, LeftOut: mounts.LeftOut, AddedPaths: planned.spec().BakedPaths(req)}
	recipe.Body, err = json.Marshal(body)
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the deploy block: %w", err)
	}
	err = changeInstances(ctx, current, func(found instances) error {
		recipe.Image = found.image()
		return nil
	})
	return recipe, err
}

// RunningImage gets the image that a deployment's instances run into this engine. Its name is as in a recipe.
func RunningImage(ctx context.Context, d *plugin.Deployment) (*engine.Image, error) {
	e, found, err := openInstances(ctx, d)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	if found == nil {
		return nil, errs.New(errs.NotFound, "v%d has nothing left in the Docker engine", d.Sequence)
	}
	return e.Images.Find(ctx, found.image(), &plugin.Artifact{}, io.Discard)
}

func (s containerSet) image() string { return s.list[0].ImageID }

func (s service) image() string { return s.Spec.TaskTemplate.ContainerSpec.Image }
