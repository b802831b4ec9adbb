package runner

import (
	"context"
	"fmt"
	"io"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/client/exec"
	"waypoint/errs"
)

// beforeRelease runs the app's before_release command once in an instance of a deployment
// that was never released. It does not run for a restore, whose data has been through it.
func (s releaseStage) beforeRelease(ctx context.Context, d *deploymentpb.Deployment) error {
	if len(s.app.BeforeRelease) == 0 || s.replay.restores() {
		return nil
	}
	h, err := s.history(ctx, d.GetApp())
	if err != nil {
		return err
	}
	if h.releaseOf(d.GetId()) != nil {
		s.Printf("before_release: skipped, v%d was released before\n", d.GetSequence())
		return nil
	}
	s.Printf("before_release: %q\n", s.app.BeforeRelease)
	if err := s.deployment(d).runCommand(ctx, s.app.BeforeRelease); err != nil {
		return fmt.Errorf("before_release: %w", err)
	}
	return nil
}

// runCommand runs a command in an instance of the deployment, and returns an error unless it exits with code 0.
func (d deployment) runCommand(ctx context.Context, argv []string) error {
	code, err := exec.Run(ctx, execpb.NewExecClient(d.Conn), exec.Config{
		Open: &execpb.Open{
			App:          d.row.GetApp(),
			DeploymentId: d.row.GetId(),
			Argv:         argv,
			JobId:        d.Fence.GetJobId(),
			JobAttempt:   d.Fence.GetAttempt(),
		},
		Stdout: d.Output(),
		Stderr: d.Output(),
	})
	if err != nil {
		return err
	}
	if code != 0 {
		return errs.New(errs.Conflict, "%q exited with code %d", argv, code)
	}
	return nil
}

// runCheck is runCommand without output, and with a time limit. If instanceID is empty, the cluster chooses an instance.
func runCheck(ctx context.Context, d deployment, instanceID string, argv []string, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	open := &execpb.Open{InstanceId: instanceID, Argv: argv, JobId: d.Fence.GetJobId(), JobAttempt: d.Fence.GetAttempt()}
	if instanceID == "" {
		open.App = d.row.GetApp()
		open.DeploymentId = d.row.GetId()
	}
	code, err := exec.Run(limited, execpb.NewExecClient(d.Conn), exec.Config{Open: open, Stdout: io.Discard, Stderr: io.Discard})
	switch {
	case err != nil && limited.Err() != nil:
		return errs.New(errs.Deadline, "no result within %s", limit)
	case err == nil && code != 0:
		return errs.New(errs.Conflict, "exit code %d", code)
	}
	return err
}
