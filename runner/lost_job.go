package runner

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
)

// platformTimeout is how long a job waits for a platform that starts later than the runner, as after a reboot.
const platformTimeout = 2 * time.Minute

// undoLost undoes the half-done work of a job whose runner was lost. It destroys the deployment that the job has begun,
// returns that deployment's volumes if they may, and starts the serving deployment again.
func (s restartStage) undoLost(ctx context.Context) error {
	return s.Stage("restore", s.Spec.GetApp(), func() (string, error) {
		lost := s.Spec.GetLost()
		s.Printf("the runner of job %s on host %s was lost\n", lost.GetJobId(), lost.GetHost())
		pause := backoff.New(time.Second, 10*time.Second)
		begun := time.Now()
		for {
			message, err := s.undoOnce(ctx)
			mayRetry := errs.Is(err, errs.Unavailable) && time.Since(begun) <= platformTimeout
			if !mayRetry || pause.Wait(ctx) != nil {
				return message, err
			}
			s.Printf("%v; trying again\n", err)
		}
	})
}

// undoOnce is one try of undoLost. It starts the serving deployment even if the begun deployment cannot be destroyed.
func (s restartStage) undoOnce(ctx context.Context) (string, error) {
	var done []string
	var failures []error
	// apply calls fn with a deployment, unless that is destroyed. Fn returns what it has done, or "".
	apply := func(id string, fn func(context.Context, *deploymentpb.Deployment) (string, error)) error {
		d, err := s.getDeployment(ctx, id)
		if err != nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			return err
		}
		result, err := fn(ctx, d)
		if err == nil && result != "" {
			done = append(done, fmt.Sprintf("v%d %s", d.GetSequence(), result))
		}
		return err
	}
	staysStopped := map[string]bool{} // by app
	destroy := func(ctx context.Context, d *deploymentpb.Deployment) (string, error) {
		if _, mixed := returnFiles(ctx, s.deployment(d)); mixed != nil {
			staysStopped[d.GetApp().GetApp()] = true
			return "", mixed
		}
		return "destroyed", s.deployment(d).destroy(ctx)
	}
	start := func(ctx context.Context, d *deploymentpb.Deployment) (string, error) {
		if staysStopped[d.GetApp().GetApp()] {
			return "", nil
		}
		return s.runServing(ctx, d)
	}
	for _, id := range s.Spec.GetLost().GetDeploymentIds() {
		failures = append(failures, apply(id, destroy))
	}
	for _, id := range s.Spec.GetDeploymentIds() {
		failures = append(failures, apply(id, start))
	}
	return strings.Join(done, ", "), errors.Join(failures...)
}

// runServing starts the stopped instances of a deployment, if the deployment serves.
func (s restartStage) runServing(ctx context.Context, d *deploymentpb.Deployment) (string, error) {
	h, err := s.history(ctx, d.GetApp())
	if err != nil {
		return "", err
	}
	if h.serving().GetDeploymentId() != d.GetId() || s.deployment(d).suspender() == nil {
		return "", nil
	}
	if err := s.deployment(d).undoStop(ctx); err != nil {
		return "", err
	}
	releasedByLostJob := h.serving().GetFence().GetJobId() == s.Spec.GetLost().GetJobId()
	if releasedByLostJob {
		// The job may have been lost before it could stop the previous deployment.
		s.deployment(d).suspendPrevious(ctx, h[1:])
	}
	return "runs", nil
}
