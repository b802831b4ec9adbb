package exec

import (
	"context"

	"waypoint/api/execpb"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// ListSessions lists the records of sessions, newest first.
func (s *Service) ListSessions(
	ctx context.Context, req *execpb.ListSessionsRequest,
) (*execpb.ListSessionsResponse, error) {
	ref, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	rows := tx.ExecSessions(ref, req.GetInstanceId(), req.GetRunning(), call.PageLimit(req))
	answer := &execpb.ListSessionsResponse{}
	answer.Sessions, answer.NextPageToken, err = call.Page(req, rows, call.Same)
	return answer, err
}
