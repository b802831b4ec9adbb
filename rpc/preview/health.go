package preview

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/previewpb"
	"waypoint/fsm/state"
	"waypoint/rpc/diagnosis/problems"
)

// appProblems returns the problems of a project's apps, the most severe first.
func (s *Service) appProblems(tx *state.Tx, project string) []*deploymentpb.Problem {
	in := problems.Input{State: tx, Now: s.cfg.Now(), Only: &apppb.Ref{Project: project}, Restarts: s.cfg.Restarts()}
	return problems.FindInApps(in).List(tx, nil)
}

// withHealth returns a ready preview with the worst problem of its apps, of which no notification tells.
func withHealth(row *previewpb.Preview, found []*deploymentpb.Problem) *previewpb.Preview {
	if row.GetState() != previewpb.State_STATE_READY {
		return row
	}
	words := map[problems.Kind]string{
		problems.AppDown:       "down",
		problems.AppRestarting: "restarting",
		problems.AppDegraded:   "degraded",
	}
	for _, p := range found {
		health := words[problems.Kind(p.GetKind())]
		if health != "" && p.GetSubject().GetApp().GetWorkspace() == row.GetWorkspace() {
			row = proto.CloneOf(row)
			row.Health = health
			row.Problem = p.GetTitle() + ": " + p.GetDetail() + "; see: " + p.GetRemedy()
			break
		}
	}
	return row
}
