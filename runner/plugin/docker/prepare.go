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

	"waypoint/internal/amount"
	"waypoint/internal/backoff"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
	"waypoint/runner/plugin/registry"
)

const (
	// labelPull is on a service that only prepares machines for a deployment. Its value names the app.
	labelPull = "waypoint.pull"
	// pullLimit is how long a job waits for these machines.
	pullLimit = 30 * time.Minute
	// pullReport is the time between two lines about that wait.
	pullReport = 10 * time.Second
	// assignLimit is how long the swarm may take to choose them.
	assignLimit = 10 * time.Second
	// holdLimit ends a task of holdingTask whose runner is lost.
	holdLimit = 10 * time.Minute
	// holdDelay is how long that task outlasts its service. The app's next instance joins the networks meanwhile.
	holdDelay = 3 * time.Second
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
		image, _, err := e.Images.Refresh(ctx, req.Artifact, req.Output)
		if err == nil {
			req.AnnounceImage(ctx, image.ID)
		}
		return nil, err
	}
	shared, err := shareImage(ctx, e, req, body)
	if err != nil || shared.offline {
		return nil, err
	}
	if name, err := engine.ImageName(shared.Artifact); err == nil {
		req.AnnounceImage(ctx, name)
	}
	defer removePulls(context.WithoutCancel(ctx), e, req.App)
	warnOfPull(req, pullOn(ctx, e, req, shared.Artifact, pullingTask()))
	if req.Entrypoint.Binary == nil || shared.Artifact == req.Artifact {
		return nil, ctx.Err()
	}
	// Deploy then pushes the same layers under the deployment's ID, which keeps them in the runners' registries.
	shared.Artifact.Image.Entrypoint = false
	return shared.Artifact, ctx.Err()
}

// prepareMachine brings the image and the networks to the machine of a new service if another version must stop for
// that service. Otherwise visitors would wait for them. The caller must call removePulls after the service's start.
func (s service) prepareMachine(ctx context.Context, req *plugin.DeployRequest, image swarmImage) error {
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
	task := pullingTask()
	if req.Entrypoint.Binary != nil {
		task = holdingTask(req.App, s.Spec.TaskTemplate)
	}
	task.Placement = &swarm.Placement{Constraints: s.Spec.TaskTemplate.Placement.Constraints}
	warnOfPull(req, pullOn(ctx, s.Engine, req, image.Artifact, task))
	return ctx.Err()
}

// pullingTask returns a task for pullOn whose command cannot start.
func pullingTask() swarm.TaskSpec {
	return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Command: []string{"/dev/null"}}}
}

// holdingTask returns a task for pullOn that idles in the networks of an app's task. Docker removes an overlay network
// from a machine when the last container there leaves it, and needs about a second to set it up again. The task runs a
// program from the app's image, so it has the app's confinement and limits, but no volumes and no variables.
func holdingTask(app plugin.App, of swarm.TaskSpec) swarm.TaskSpec {
	instance := of.ContainerSpec
	entrypoint := slices.Concat(instance.Command, instance.Args)[0]
	task := swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{
			Command:        []string{entrypoint, "--hold", holdLimit.String(), holdDelay.String()},
			Labels:         engine.WithInstanceConfinement(app, nil),
			User:           instance.User,
			Privileges:     instance.Privileges,
			DNSConfig:      instance.DNSConfig,
			StopSignal:     "SIGTERM",
			Healthcheck:    engine.NoHealthcheck(),
			ReadOnly:       true,
			CapabilityDrop: []string{"ALL"},
		},
		Resources: of.Resources,
		LogDriver: of.LogDriver,
	}
	for _, attachment := range of.Networks {
		// The app's aliases must not lead to this task.
		task.Networks = append(task.Networks, swarm.NetworkAttachmentConfig{Target: attachment.Target})
	}
	return task
}

func warnOfPull(req *plugin.DeployRequest, err error) {
	if err != nil {
		fmt.Fprintf(req.Output, "Warning: some machines may pull the image only when the app starts: %v\n", err)
	}
}

// pullOn makes machines pull an image, through a global service that starts the task from that image once. It waits
// until the task runs or has ended on each machine. The service stays until removePulls.
func pullOn(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, a *plugin.Artifact, task swarm.TaskSpec,
) error {
	name, err := engine.ImageName(a)
	if err != nil {
		return err
	}
	login, err := registry.JobLogin(ctx, name, a)
	if err != nil {
		return err
	}
	task.ContainerSpec.Image = name
	task.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "waypoint-pull-" + strings.ToLower(req.ID), Labels: pullLabels(req.App)},
		Mode:         swarm.ServiceMode{Global: &swarm.GlobalService{}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: task,
	}
	created, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: spec, EncodedRegistryAuth: login})
	if err != nil {
		return fmt.Errorf("create service %s: %w", spec.Name, err)
	}
	s := &engine.Service{Engine: e, Service: swarm.Service{ID: created.ID, Spec: spec}}
	limited, cancel := context.WithTimeout(ctx, pullLimit)
	defer cancel()
	// The swarm gives up the task of a machine that goes down, but never hears of its end.
	isPulling := func(t swarm.Task) bool {
		hasStarted := t.Status.State == swarm.TaskStateRunning || engine.TaskEnded(&t)
		return t.DesiredState == swarm.TaskStateRunning && !hasStarted
	}
	began := time.Now()
	nextReport := pullReport
	for pause := backoff.New(100*time.Millisecond, time.Second); pause.Wait(limited) == nil; {
		tasks, err := s.Tasks(limited)
		if err != nil || (len(tasks) > 0 && !slices.ContainsFunc(tasks, isPulling)) {
			return err
		}
		if len(tasks) == 0 && time.Since(began) > assignLimit {
			return errors.New("the swarm has found no machine for the app")
		}
		if time.Since(began) >= nextReport {
			pulling := slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !isPulling(t) })
			fmt.Fprintf(req.Output, "pulling the image on %s, for %s so far\n", amount.Count(len(pulling), "machine"), amount.Span(nextReport))
			nextReport += pullReport
		}
	}
	return limited.Err()
}

func pullLabels(app plugin.App) map[string]string {
	return map[string]string{labelPull: app.Project + "/" + app.Workspace + "/" + app.Name}
}

// removePulls removes an app's services of pullOn, also those of lost runners. Their tasks end by themselves, so
// a failure is left to the next call.
func removePulls(ctx context.Context, e *engine.Engine, app plugin.App) {
	left, _ := e.Services(ctx, pullLabels(app))
	_ = engine.Each(left, func(s *engine.Service) error { return s.Remove(ctx) })
}
