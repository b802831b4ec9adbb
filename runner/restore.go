package runner

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/plugin"
)

// restoreLost queues a job for each app whose instances this host has lost, as after a
// reboot. It retries until that has worked once or ctx ends.
func (r *Runner) restoreLost(ctx context.Context) {
	select {
	case <-r.attached:
	case <-ctx.Done():
		return
	}
	for pause := backoff.New(time.Second, time.Minute); ctx.Err() == nil; {
		err := r.submitRestores(ctx)
		if err == nil || permanent(err) {
			if err != nil {
				r.config.Logger.Error("cannot restore the instances that this host has lost", "error", err)
			}
			return
		}
		r.config.Logger.Warn("cannot restore the instances that this host has lost yet, retrying", "error", err)
		_ = pause.Wait(ctx) // the loop checks ctx
	}
}

func (r *Runner) submitRestores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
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

// submitRestore queues a job for a deployment, in place of one that is queued.
func (r *Runner) submitRestore(ctx context.Context, platform, deployment string) error {
	answer, err := jobpb.NewJobServiceClient(r.config.Client.Conn()).Submit(ctx, &jobpb.SubmitRequest{Supersede: true, Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_RESTORE, Target: &jobpb.Target{Host: r.config.Host}, DeploymentIds: []string{deployment},
		Plugin: platform, MaxAttempts: 3,
	}})
	if errs.Is(err, errs.NotFound) {
		return nil // the cluster does not know the deployment anymore
	}
	if err == nil {
		spec := answer.GetJob().GetSpec()
		r.config.Logger.Info("this host has lost instances: restoring them", "app", spec.GetApp(), "deployment", deployment, "job", answer.GetJob().GetId())
	}
	return err
}

// restoreStage starts the missing instances of the job's deployments on this host.
type restoreStage struct{ *operation }

func (s restoreStage) run(ctx context.Context) error {
	if s.spec.GetLost() != nil {
		return s.undoLost(ctx)
	}
	return s.stage("restore", s.spec.GetApp(), func() (string, error) {
		restored := 0
		for _, id := range s.spec.GetDeploymentIds() {
			d, err := s.get(ctx, id)
			if err != nil {
				return "", err
			}
			if d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
				continue // it was destroyed in the meantime
			}
			if err := s.deployment(d).start(ctx); err != nil {
				return "", err
			}
			restored++
		}
		return fmt.Sprintf("%d deployments restored", restored), nil
	})
}
