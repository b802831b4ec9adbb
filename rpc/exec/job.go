package exec

import (
	"context"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/rpc/call"
)

// checkJob refuses a job's session unless the instance belongs to one of the job's own apps.
func (s *Service) checkJob(ctx context.Context, open *execpb.Open) error {
	tx, err := s.view(ctx)
	if err != nil {
		return err
	}
	app := open.GetApp()
	if id := open.GetInstanceId(); id != "" {
		app = tx.Instance(id).GetApp()
	}
	attempt := call.From(ctx).Attempt
	ownAttempt := open.GetJobId() == attempt.GetJobId() && open.GetJobAttempt() == attempt.GetAttempt()
	if !ownAttempt || !isFor(tx.Job(attempt.GetJobId()).GetSpec(), app) {
		return errs.New(errs.PermissionDenied, "exec: a job may only run commands in instances of its own apps")
	}
	return nil
}

func isFor(spec *jobpb.Spec, app *apppb.Ref) bool {
	sameWorkspace := spec.GetProject() == app.GetProject() && spec.GetWorkspace() == app.GetWorkspace()
	coversApp := spec.GetApp() == "" || spec.GetApp() == app.GetApp()
	return app != nil && sameWorkspace && coversApp
}
