package storage

import (
	"context"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Request asks for the storage of a new deployment.
type Request struct {
	plugin.DeployRequest
	Spec           Spec
	Replicas       int
	Memory         uint64            // the bytes that all replicas reserve together
	Name           string            // the beginning of the names of the deployment's containers and services
	InstanceLabels map[string]string // the labels that the instances get
	// Decode returns the spec in the body of a sibling. With an error, it returns as much as it could decode.
	Decode func(plugin.Body) (Spec, error)
}

// Plan says where the storage of a deployment is. The cluster stores it, and runners compare it as JSON, so its fields
// must keep their order.
type Plan struct {
	Node    string            `json:"node,omitempty"`    // the ID of the swarm's node that has the plain volumes
	Volumes map[string]string `json:"volumes,omitempty"` // the engine's names of volumes, by their names in the file
	// ImageVolumes are added to Spec.Volumes for the paths that the image declares: see Spec.KeepImageVolumes.
	ImageVolumes []string `json:"image_volumes,omitempty"`
	// Copies has the volumes with copies, by the engine's names. It does not name their writer, which can change.
	Copies map[string]copiesSource `json:"copies,omitempty"`
	// Shared has the engine's names of the volumes to which versions may write side by side.
	Shared []string `json:"shared,omitempty"`
	// Binds says what takes the place of some entries of Spec.Binds: see directories.go.
	Binds map[string]bindPlan `json:"binds,omitempty"`
}

// Locate plans the storage of a deployment, which is a service if inSwarm is set. Unless the request is a dry run, it
// creates and converts volumes with copies. The second result has only the fields that are about storage.
func Locate(ctx context.Context, e *engine.Engine, req Request, inSwarm bool) (*Plan, *plugin.Plan, error) {
	plan := &Plan{}
	if err := planImageVolumes(ctx, e, &req, plan); err != nil {
		return nil, nil, err
	}
	l, err := newLocator(ctx, e, &req, inSwarm)
	if err != nil {
		return nil, nil, err
	}
	if err := l.place(ctx, plugin.Demands{Placement: req.Spec.Placement, Standalone: req.Spec.Standalone}); err != nil {
		return nil, nil, err
	}
	req.Volumes, err = l.locate(ctx, plan)
	if err != nil {
		return nil, nil, err
	}
	req.Spec = req.Spec.With(*plan)
	mounts, err := req.Spec.Mounts(req.App)
	if err != nil {
		return nil, nil, err
	}
	if _, err := checkDeploy(ctx, l.Inventory, &req, mounts); err != nil {
		return nil, nil, err
	}
	if err := l.checkStandalone(ctx, mounts); err != nil {
		return nil, nil, err
	}
	return plan, &plugin.Plan{
		Shared:  unsharedStorage(mounts, req.Volumes, req.Known),
		Volumes: req.Volumes,
		Copies:  engine.CopiesIn(mounts),
		TiedBy:  tiedBy(mounts),
		LeftOut: l.leftOut,
	}, nil
}

// Provide creates the new plain volumes of a deployment, whose spec must have its plan. It returns an error if data is
// missing, or if another program writes to it. Call it before anything is stopped for the deployment.
func Provide(ctx context.Context, i *engine.Inventory, req Request) (Sharing, error) {
	mounts, err := req.Spec.Mounts(req.App)
	if err != nil {
		return Sharing{}, err
	}
	if err := checkLeftDirectories(&req.DeployRequest, mounts, i.Settings.Swarm.ControlAvailable); err != nil {
		return Sharing{}, err
	}
	if err := provideVolumes(ctx, i, &req, mounts); err != nil {
		return Sharing{}, err
	}
	return checkDeploy(ctx, i, &req, mounts)
}
