package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/internal/backoff"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
	"waypoint/runner/plugin/registry"
)

const (
	// labelPull is on a service that only makes the machines pull an image. Its value names the app.
	labelPull = "waypoint.pull"
	// pullLimit is how long a job waits for these machines.
	pullLimit = 5 * time.Minute
	// assignLimit is how long the swarm may take to choose them.
	assignLimit = 10 * time.Second
)

// Prepare implements plugin.Preparer.
func (Platform) Prepare(ctx context.Context, req *plugin.DeployRequest) (*plugin.Artifact, error) {
	body, err := decodeBody(req)
	if err != nil {
		return nil, err
	}
	data, err := decodeData(req.Data)
	if err != nil {
		return nil, err
	}
	body.applyPlan(data)
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	if data.Swarm == "" {
		_, _, err := e.Images.Refresh(ctx, req.Artifact, req.Output)
		return nil, err
	}
	shared, err := shareImage(ctx, e, req, body)
	if err != nil || shared.offline {
		return nil, err
	}
	warnOfPull(req, pullOn(ctx, e, req, shared.Artifact, nil))
	if req.Entrypoint.Binary == nil || shared.Artifact == req.Artifact {
		return nil, ctx.Err()
	}
	// Deploy then pushes the same layers under the deployment's ID, which keeps them in the runners' registries.
	shared.Artifact.Image.Entrypoint = false
	return shared.Artifact, ctx.Err()
}

// pullAhead brings the image to the machine of a new service if another version must stop for that service. Otherwise
// visitors would wait for the pull.
func (s service) pullAhead(ctx context.Context, req *plugin.DeployRequest, image swarmImage) error {
	if image.offline || req.Prepared != nil {
		return nil
	}
	rivals, err := excludedRivals(ctx, s.Engine, exclusiveLabels(s.Spec.Labels, s.Mounts()), io.Discard)
	if err != nil || len(rivals) == 0 {
		return err
	}
	// The service's constraints need the labels of all its volumes.
	if _, err := storage.FollowCopies(ctx, s.Service, s.copies); err != nil {
		return err
	}
	warnOfPull(req, pullOn(ctx, s.Engine, req, image.Artifact, s.Spec.TaskTemplate.Placement.Constraints))
	return ctx.Err()
}

func warnOfPull(req *plugin.DeployRequest, err error) {
	if err != nil {
		fmt.Fprintf(req.Output, "Warning: some machines may pull the image only when the app starts: %v\n", err)
	}
}

// pullOn makes the machines that meet the constraints pull an image, through a global service whose command cannot
// start.
func pullOn(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, a *plugin.Artifact, constraints []string,
) error {
	name, err := engine.ImageName(a)
	if err != nil {
		return err
	}
	login, err := registry.JobLogin(ctx, name, a)
	if err != nil {
		return err
	}
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: "waypoint-pull-" + strings.ToLower(req.ID), Labels: pullLabels(req.App)},
		Mode:        swarm.ServiceMode{Global: &swarm.GlobalService{}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: name, Command: []string{"/dev/null"}},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			Placement:     &swarm.Placement{Constraints: constraints},
		},
	}
	defer removePulls(context.WithoutCancel(ctx), e, req.App)
	created, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec, EncodedRegistryAuth: login})
	if err != nil {
		return fmt.Errorf("create service %s: %w", spec.Name, err)
	}
	s := &engine.Service{Engine: e, Service: swarm.Service{ID: created.ID, Spec: spec}}
	limited, cancel := context.WithTimeout(ctx, pullLimit)
	defer cancel()
	// The swarm gives up the task of a machine that goes down, but never hears of its end.
	isPulling := func(t swarm.Task) bool { return t.DesiredState == swarm.TaskStateRunning && !engine.TaskEnded(&t) }
	began := time.Now()
	for pause := backoff.New(100*time.Millisecond, time.Second); pause.Wait(limited) == nil; {
		tasks, err := s.Tasks(limited)
		if err != nil || (len(tasks) > 0 && !slices.ContainsFunc(tasks, isPulling)) {
			return err
		}
		if len(tasks) == 0 && time.Since(began) > assignLimit {
			return errors.New("the swarm has found no machine for the app")
		}
	}
	return limited.Err()
}

func pullLabels(app plugin.App) map[string]string {
	return map[string]string{labelPull: app.Project + "/" + app.Workspace + "/" + app.Name}
}

// removePulls removes an app's services of pullOn, also those of lost runners. They run nothing, so a failure
// is left to the next call.
func removePulls(ctx context.Context, e *engine.Engine, app plugin.App) {
	left, _ := e.Services(ctx, pullLabels(app))
	_ = engine.Each(left, func(s *engine.Service) error { return s.Remove(ctx) })
}
