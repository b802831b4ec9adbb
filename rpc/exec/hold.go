package exec

import (
	"cmp"
	"context"

	"waypoint/api/apppb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// checkHold refuses a new session in an app or an instance whose workspace an atomic update holds. The session could
// read data that is half changed, and a revert would drop its writes. Users are let in once a job has failed to
// revert the update, since they may have to repair something.
func checkHold(ctx context.Context, tx *state.Tx, app *apppb.Ref, instanceID string) error {
	if instanceID != "" {
		app = tx.Instance(instanceID).GetApp()
	}
	u := tx.Update(app.GetProject(), cmp.Or(app.GetWorkspace(), names.DefaultWorkspace))
	if u == nil {
		return nil
	}
	caller := call.From(ctx)
	// A fork has no attempt here: see reaching.
	isJobOfWorkspace := caller.Attempt != nil
	mayInvestigate := caller.Caller == policypb.Caller_CALLER_USER && u.GetReverts() > 1
	if isJobOfWorkspace || mayInvestigate {
		return nil
	}
	return errs.New(errs.Conflict, "workspace %s is held for an update: try again when job %s has ended",
		u.GetWorkspace(), u.GetJobId())
}
