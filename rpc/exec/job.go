package exec

import (
	"context"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
)

// checkJob refuses a job's session unless the instance belongs to one of the job's own apps.
func (s *Service) checkJob(ctx context.Context, open *execpb.Open) error {
	tx, err := s.view(ctx)
	if err != nil {
		return err
	}
	attempt := call.From(ctx).Attempt
	ownAttempt := open.GetJobId() == attempt.GetJobId() && open.GetJobAttempt() == attempt.GetAttempt()
	if !ownAttempt || !isOfJob(ctx, tx, open.GetApp(), open.GetInstanceId()) {
		return errs.New(errs.PermissionDenied, "exec: a job may only run commands in instances of its own apps")
	}
	return nil
}

// isOfJob reports whether an instance, or without one an app, belongs to the calling job's own apps, or to their
// rehearsal.
func isOfJob(ctx context.Context, tx *state.Tx, app *apppb.Ref, instanceID string) bool {
	if instanceID != "" {
		app = tx.Instance(instanceID).GetApp()
	}
	spec := tx.Job(call.From(ctx).Attempt.GetJobId()).GetSpec()
	isRehearsed := spec.Rehearses() && app.GetProject() == spec.GetProject() &&
		tx.TestedWorkspace(app.GetProject(), app.GetWorkspace()) == spec.GetWorkspace()
	return isRehearsed || isFor(spec, app)
}

func isFor(spec *jobpb.Spec, app *apppb.Ref) bool {
	sameWorkspace := spec.GetProject() == app.GetProject() && spec.GetWorkspace() == app.GetWorkspace()
	coversApp := spec.GetApp() == "" || spec.GetApp() == app.GetApp()
	return app != nil && sameWorkspace && coversApp
}
