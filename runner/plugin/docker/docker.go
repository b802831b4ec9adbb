// Package docker is the builder and the platform "docker": it builds images with the Docker
// CLI, and runs instances in the Docker engine: as containers or, if the engine is in a swarm, as
// a service.
//
// All that a deployment has there carries labels with its ID, so that Destroy finds it
// wherever Deploy was interrupted. The engine restarts containers whose command has exited.
// The images of containers stay as they are: a volume has the entrypoint. Those of services have it
// in a layer, because each machine has volumes of its own.
package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/moby/moby/api/types/mount"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// Platform is the platform "docker": it runs the image in the Docker engine of the runner's machine, or as a service
// on all machines of its swarm.
type Platform struct{}

var (
	_ plugin.Platform       = Platform{}
	_ plugin.Configurable   = Platform{}
	_ plugin.StatusReporter = Platform{}
	_ plugin.Scaler         = Platform{}
	_ plugin.Suspender      = Platform{}
	_ plugin.Sharer         = Platform{}
	_ plugin.Comparer       = Platform{}
)

// NewBody implements plugin.Configurable.
func (Platform) NewBody() any { return &Body{} }

// data is the data of a deployment: where it has its containers or its service.
type data struct {
	Engine  string            `json:"engine,omitempty"`  // address; for containers
	Swarm   string            `json:"swarm,omitempty"`   // ID; for a service
	Node    string            `json:"node,omitempty"`    // of the swarm that has the volumes
	Volumes map[string]string `json:"volumes,omitempty"` // names in the engine by those in the project file
	// ImageVolumes are added to Body.Volumes for what the image declares: see Body.KeepImageVolumes.
	ImageVolumes []string `json:"image_volumes,omitempty"`
}

func decodeData(encoded []byte) (*data, error) {
	var known data
	if err := json.Unmarshal(encoded, &known); err != nil {
		return nil, errs.New(errs.Internal, "decode the deployment's data: %w", err)
	}
	return &known, nil
}

// instances is what a deployment has in an engine: containers, or a service. Its text says which,
// for messages.
type instances interface {
	fmt.Stringer
	allLabels() map[string]string
	status(ctx context.Context) ([]plugin.InstanceStatus, error)
	mounts(ctx context.Context) ([]mount.Mount, error)    // of each instance
	checkStart(ctx context.Context, shareData bool) error // says why they cannot have their data now
	scale(ctx context.Context, replicas int, output io.Writer) error
	start(ctx context.Context, output io.Writer) error // those that do not run
	Stop(ctx context.Context) error                    // and wait until they have ended
	Remove(ctx context.Context) error                  // after stop
}

// open connects to the engine of a deployment and returns what it has there: nil if there is nothing.
func open(ctx context.Context, d *plugin.Deployment) (*engine.Engine, instances, error) {
	known, err := decodeData(d.Data)
	if err != nil {
		return nil, nil, err
	}
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	find := findContainers
	if known.Swarm != "" {
		find = findService
	}
	found, err := find(ctx, e, d, known)
	if err != nil {
		e.Close()
		return nil, nil, err
	}
	return e, found, nil
}

// Plan implements plugin.Platform.
func (Platform) Plan(ctx context.Context, req *plugin.DeployRequest) (*plugin.Plan, error) {
	body, err := decode(req)
	if err != nil {
		return nil, err
	}
	if _, err := engine.ImageName(req.Artifact); err != nil {
		return nil, err
	}
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	known := data{}
	if known.Swarm, err = e.SwarmID(ctx); err != nil {
		return nil, err
	}
	if known.Swarm == "" {
		known.Engine = e.DaemonHost()
	}
	req, err = planImageVolumes(ctx, e, req, body, &known)
	if err != nil {
		return nil, err
	}
	l, err := newLocator(ctx, e, req, known.Swarm != "")
	if err != nil {
		return nil, err
	}
	volumes, err := l.locate(ctx, body, &known)
	if err != nil {
		return nil, err
	}
	if err := checkDeploy(ctx, l.Inventory, req, body); err != nil {
		return nil, err
	}
	mounts, err := body.mounts(req.App)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(known)
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the deployment's data: %w", err)
	}
	return &plugin.Plan{
		Instances: *body.Replicas, Entrypoint: req.Entrypoint.Binary != nil, HostBound: known.Swarm == "", Data: encoded, Shared: written(mounts), Volumes: volumes,
	}, nil
}

// Deploy implements plugin.Platform. It creates all that it needs before it stops another version that
// cannot run at the same time.
func (Platform) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	body, err := decode(req)
	if err != nil {
		return nil, err
	}
	known, err := decodeData(req.Data)
	if err != nil {
		return nil, err
	}
	body.use(known)
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	volumes, err := engine.NewInventory(ctx, e)
	if err != nil {
		return nil, err
	}
	if err := provideVolumes(ctx, volumes, req, body); err != nil {
		return nil, err
	}
	if err := checkDeploy(ctx, volumes, req, body); err != nil {
		return nil, err
	}
	body.createBinds(e, req.App)
	if known.Swarm == "" {
		return deployContainers(ctx, e, req, body)
	}
	replaced, err := deployService(ctx, e, req, body)
	return &plugin.Deployed{Replaced: replaced}, err
}

// Destroy implements plugin.Platform. Volumes from the project file stay.
func (Platform) Destroy(ctx context.Context, req *plugin.DestroyRequest) error {
	e, found, err := open(ctx, &req.Deployment)
	if err != nil {
		return err
	}
	defer e.Close()
	if found != nil {
		fmt.Fprintf(req.Output, "remove %s\n", found)
		if err := found.Stop(ctx); err != nil {
			return err
		}
		if err := found.Remove(ctx); err != nil {
			return err
		}
	}
	if err := (relay{e, req.ID}).remove(ctx); err != nil {
		return err
	}
	if err := (probe{e, req.ID}).remove(ctx); err != nil {
		return err
	}
	if err := removeEntrypoints(ctx, e); err != nil {
		return err
	}
	e.Images.Prune(ctx, req.App, req.Output, imagesOf(found)...)
	return e.RemoveNetworks(ctx, req.App)
}

// Status implements plugin.StatusReporter.
func (Platform) Status(ctx context.Context, d *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	e, found, err := open(ctx, d)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	if found == nil {
		return nil, nil
	}
	return found.status(ctx)
}

// Scale implements plugin.Scaler.
func (Platform) Scale(ctx context.Context, req *plugin.ScaleRequest) error {
	if n := req.Instances; n < 0 || n > maxReplicas {
		return errs.New(errs.Invalid, `use "docker": replicas must be from 0 to %d, not %d`, maxReplicas, n)
	}
	return change(ctx, &req.Deployment, func(found instances) error {
		if req.Instances > 0 {
			if err := found.checkStart(ctx, req.ShareData); err != nil {
				return err
			}
		}
		return found.scale(ctx, req.Instances, req.Output)
	})
}

// Lost implements plugin.Restorer. The engine itself starts containers after a reboot.
func (Platform) Lost() ([]string, error) { return nil, nil }

// Restore implements plugin.Restorer.
func (Platform) Restore(ctx context.Context, req *plugin.RestoreRequest) error {
	return change(ctx, &req.Deployment, func(found instances) error {
		if !req.Undo {
			if err := found.checkStart(ctx, req.ShareData); err != nil {
				return err
			}
		}
		return found.start(ctx, req.Output)
	})
}

// change calls fn with the instances of a deployment. It is an error if there is nothing left of them.
func change(ctx context.Context, d *plugin.Deployment, fn func(instances) error) error {
	e, found, err := open(ctx, d)
	if err != nil {
		return err
	}
	defer e.Close()
	if found == nil {
		return errs.New(errs.NotFound, "v%d has nothing left in the Docker engine: deploy it again with \"waypoint up\"", d.Sequence)
	}
	return fn(found)
}

// Suspend implements plugin.Suspender: the apps of the project must find only the serving version
// by its name, and machines have memory for one.
func (Platform) Suspend(ctx context.Context, req *plugin.SuspendRequest) error {
	e, found, err := open(ctx, &req.Deployment)
	if err != nil {
		return err
	}
	defer e.Close()
	if found == nil {
		return nil
	}
	fmt.Fprintf(req.Output, "stop v%d; a rollback starts it again\n", req.Sequence)
	if err := awaitNames(ctx, e, req); err != nil {
		return err
	}
	if err := found.Stop(ctx); err != nil {
		return err
	}
	return relay{e, req.ID}.do(ctx, e.StopContainers)
}
