package checkpoint

import (
	"cmp"
	"context"

	"waypoint/api/checkpointpb"
	"waypoint/fsm/state"
	"waypoint/rpc/history"
	"waypoint/rpc/names"
)

// ListRollbacks says what a return to each checkpoint from before an update or a rollback would do.
func (s *Service) ListRollbacks(
	ctx context.Context, req *checkpointpb.ListRollbacksRequest,
) (*checkpointpb.ListRollbacksResponse, error) {
	project, workspace := req.GetProject(), cmp.Or(req.GetWorkspace(), names.DefaultWorkspace)
	if err := cmp.Or(names.Check("project", project), names.Check("workspace", workspace)); err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	present := tx.DraftCheckpoint(project, workspace)
	answer := &checkpointpb.ListRollbacksResponse{}
	for _, c := range state.RollbackCheckpoints(tx, project, workspace) {
		r := history.Compare(tx, c, present, s.cfg.Now())
		// A command that is repeated must not undo itself.
		r.Preferred = answer.Find("") == nil && !c.GetKept().GetUndo() && !c.GetKept().IsRepeatedFailure()
		answer.Rollbacks = append(answer.Rollbacks, r)
	}
	return answer, nil
}
