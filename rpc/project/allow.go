package project

import (
	"context"
	"slices"
	"strings"

	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Allow gives allowances to a project, and takes others away.
func (s *Service) Allow(ctx context.Context, req *projectpb.AllowRequest) (*projectpb.AllowResponse, error) {
	if err := names.Check("project", req.GetProject()); err != nil {
		return nil, err
	}
	if err := allowance.Check(slices.Concat(req.GetAllow(), req.GetDeny())); err != nil {
		return nil, errs.New(errs.Invalid, "%w", err)
	}
	isNew := allowance.AnyOfConfined(slices.Concat(req.GetAllow(), req.GetDeny()))
	if isNew && s.cfg.State.ReadLocal(ctx).Meta().NodeVersion < 6 {
		return nil, errs.New(errs.Conflict, "the allowances of confined jobs need release 0.4 on all servers: "+
			`see "waypoint operator upgrade check"`)
	}
	call.From(ctx).Note("project", req.GetProject())
	call.From(ctx).Note("allow", strings.Join(req.GetAllow(), ","))
	call.From(ctx).Note("deny", strings.Join(req.GetDeny(), ","))
	command := &commandpb.Command_ProjectAllow{ProjectAllow: &commandpb.ProjectAllow{Request: req}}
	rows, err := s.cfg.State.Write(ctx, command)
	if err != nil {
		return nil, err
	}
	project := rows.GetProject()
	if project == nil {
		return nil, missing(req.GetProject())
	}
	answer := &projectpb.AllowResponse{Project: public(project)}
	for _, d := range s.cfg.State.ReadLocal(ctx).ServingInProject(req.GetProject()) {
		if len(allowance.Missing(d.GetDemands().GetAllowances(), project.GetAllowances().Granted())) > 0 {
			answer.Exceeding = append(answer.Exceeding, d)
		}
	}
	return answer, nil
}
