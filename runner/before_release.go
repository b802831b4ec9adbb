package runner

import (
	"context"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/client/exec"
	"waypoint/errs"
)

// beforeRelease runs the app's before_release command once in an instance of a deployment
// that was never released.
func (s releaseStage) beforeRelease(ctx context.Context, d *deploymentpb.Deployment) error {
	if len(s.app.BeforeRelease) == 0 {
		return nil
	}
	h, err := s.history(ctx, d.GetApp())
	if err != nil {
		return err
	}
	if h.releaseOf(d.GetId()) != nil {
		s.printf("before_release: skipped, v%d was released before\n", d.GetSequence())
		return nil
	}
	s.printf("before_release: %q\n", s.app.BeforeRelease)
	code, err := exec.Run(ctx, execpb.NewExecClient(s.config.Client.Conn()), exec.Config{
		Open: &execpb.Open{
			App:          d.GetApp(),
			DeploymentId: d.GetId(),
			Argv:         s.app.BeforeRelease,
			JobId:        s.fence.GetJobId(),
			JobAttempt:   s.fence.GetAttempt(),
		},
		Stdout: s.output(),
		Stderr: s.output(),
	})
	if err != nil {
		return fmt.Errorf("before_release: %w", err)
	}
	if code != 0 {
		return errs.New(errs.Conflict, "before_release: %q exited with code %d", s.app.BeforeRelease, code)
	}
	return nil
}
