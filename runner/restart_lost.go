package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/clock"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
)

// restoreLost queues a job for each deployment whose instances this host has lost, as after a reboot. It retries until
// it has succeeded once, or ctx ends.
func (r *Runner) restoreLost(ctx context.Context) {
	if !r.awaitAttached(ctx) {
		return
	}
	pause := backoff.New(time.Second, time.Minute)
	for ctx.Err() == nil {
		err := r.submitRestores(ctx)
		if err == nil {
			return
		}
		if isPermanent(err) {
			r.config.Logger.Error("cannot restore the instances that this host has lost", "error", err)
			return
		}
		r.config.Logger.Warn("cannot restore the instances that this host has lost yet, retrying", "error", err)
		_ = pause.Wait(ctx) // The loop checks ctx.
	}
}

func (r *Runner) submitRestores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, job.CallTimeout)
	defer cancel()
	for name, platform := range r.config.Plugins.Platforms {
		restorer, ok := platform.(plugin.Restorer)
		if !ok {
			continue
		}
		lost, err := restorer.Lost()
		if err != nil {
			return err
		}
		for _, id := range lost {
			if err := r.submitRestore(ctx, name, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// submitRestore queues a job that restores a deployment. The job replaces any such job that is still queued.
func (r *Runner) submitRestore(ctx context.Context, platform, deployment string) error {
	spec := &jobpb.Spec{
		Operation:     jobpb.Operation_OPERATION_RESTORE,
		Target:        &jobpb.Target{Host: r.config.Host},
		DeploymentIds: []string{deployment},
		Plugin:        platform,
		MaxAttempts:   3,
	}
	jobs := jobpb.NewJobServiceClient(r.config.Client.Conn())
	answer, err := jobs.Submit(ctx, &jobpb.SubmitRequest{Supersede: true, Spec: spec})
	if errs.Is(err, errs.NotFound) {
		return nil // The cluster no longer knows the deployment.
	}
	if err != nil {
		return err
	}
	job := answer.GetJob()
	r.config.Logger.Info("this host has lost instances: restoring them",
		"app", job.GetSpec().GetApp(), "deployment", deployment, "job", job.GetId())
	return nil
}

// restartStage starts the missing instances of the job's deployments on this host.
type restartStage struct{ *operation }

func (s restartStage) run(ctx context.Context) error {
	if s.Spec.GetLost() != nil {
		return s.undoLost(ctx)
	}
	return s.Stage("restore", s.Spec.GetApp(), func() (string, error) {
		restored := 0
		for _, id := range s.Spec.GetDeploymentIds() {
			d, err := s.getDeployment(ctx, id)
			if err != nil {
				return "", err
			}
			if s.Spec.GetForConsole() && d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED {
				return startForConsole(ctx, s.deployment(d))
			}
			if d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
				continue // The deployment was destroyed in the meantime.
			}
			if err := s.deployment(d).start(ctx); err != nil {
				return "", err
			}
			restored++
		}
		return fmt.Sprintf("%d deployments restored", restored), nil
	})
}

// startForConsole starts the containers of a deployment that has crashed, in which its entrypoints then wait.
func startForConsole(ctx context.Context, d deployment) (string, error) {
	status, err := d.deployments.Status(ctx, &deploymentpb.StatusRequest{App: d.row.GetApp()})
	if err != nil {
		return "", err
	}
	isOwn := func(app *deploymentpb.AppStatus) bool {
		return cmp.Or(keptForShell(app), app.GetReleased()).GetId() == d.row.GetId()
	}
	if !slices.ContainsFunc(status.GetApps(), isOwn) || !d.row.GetConsole().IsOpen(clock.Now()) {
		return "no session waits for a container any longer", nil
	}
	if err := d.checkAllowed(); err != nil {
		return "", err
	}
	return "a session waits for the container", d.restore(ctx, &plugin.RestoreRequest{AfterCrash: true})
}
