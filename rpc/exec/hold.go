package exec

import (
	"cmp"
	"context"

	"waypoint/api/apppb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// checkHold refuses a session in an app or an instance whose workspace an atomic update holds. The session could
// read data that is half changed, and a revert would drop its writes. Users are let in once a job has failed to
// revert the update, since they may have to repair something.
func checkHold(ctx context.Context, tx *state.Tx, app *apppb.Ref, instanceID string) error {
	if instanceID != "" {
		app = tx.Instance(instanceID).GetApp()
	}
	ref := state.WorkspaceRef{Project: app.GetProject(), Workspace: cmp.Or(app.GetWorkspace(), names.DefaultWorkspace)}
	obstacle := tx.Obstacle(ref, state.ActionConnect)
	if obstacle == nil {
		return nil
	}
	caller := call.From(ctx)
	// A fork has no attempt here: see reaching.
	isJobOfWorkspace := caller.Attempt != nil
	mayInvestigate := caller.Caller == policypb.Caller_CALLER_USER && obstacle.Stalled
	if isJobOfWorkspace || mayInvestigate {
		return nil
	}
	return errs.New(errs.Conflict, "%s", obstacle.Reason)
}

// endWhenHeld calls end, with an error of the kind Conflict, as soon as checkHold would refuse an open session. That is
// before the update's checkpoint, because the update waits until the nodes know of its hold. The watch ends with ctx.
func (s *Service) endWhenHeld(ctx context.Context, app *apppb.Ref, instanceID string, end func(error)) {
	if call.From(ctx).Caller == policypb.Caller_CALLER_JOB {
		return
	}
	watch := func() {
		for {
			changes := state.NewWatchSet()
			if err := checkHold(ctx, s.cfg.State.ReadLocal(ctx).Watch(changes), app, instanceID); err != nil {
				end(errs.New(errs.Conflict, "the session was closed, because %w", err))
				return
			}
			if changes.Wait(ctx) != nil {
				return
			}
		}
	}
	task.Start(watch, end)
}
