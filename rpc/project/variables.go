package project

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// variableName is an identifier of project files.
var variableName = regexp.MustCompile(`^[\p{L}_][\p{L}\p{N}_-]*$`)

func checkVariableName(name string) error {
	if variableName.MatchString(name) {
		return nil
	}
	return errs.New(errs.Invalid,
		`variable name %q is not allowed: begin with a letter or "_" and use letters, digits, "_" and "-"`,
		names.Short(name))
}

// seal returns the variables of a request as they go into the command. The salt is the request
// ID: a retry seals to the same bytes and is recognized as the same command.
func (s *Service) seal(ctx context.Context, req *projectpb.ApplyProjectRequest) ([]*projectpb.Variable, error) {
	changed := slices.AppendSeq(slices.Clone(req.GetDeleteVariables()), maps.Keys(req.GetVariables()))
	if len(changed) == 0 {
		return nil, nil
	}
	if call.From(ctx).Caller != policypb.Caller_CALLER_USER {
		return nil, errs.New(errs.PermissionDenied, "only a user may change the variables of a project")
	}
	for _, name := range changed {
		if err := checkVariableName(name); err != nil {
			return nil, err
		}
	}
	var sealed []*projectpb.Variable
	for _, name := range slices.Sorted(maps.Keys(req.GetVariables())) {
		aad := state.ProjectVariableAAD(req.GetName(), name)
		envelope, err := s.cfg.Sealer.Seal([]byte(req.GetVariables()[name]), aad, call.From(ctx).RequestID)
		if err != nil {
			return nil, err
		}
		sealed = append(sealed, &projectpb.Variable{Name: name, Sealed: envelope})
	}
	return sealed, nil
}

// public returns a project without its secrets in any form.
func public(project *projectpb.Project) *projectpb.Project {
	hasOrigin := project.GetSource() != nil || project.GetFiles() != nil
	if len(project.GetVariables()) == 0 && !hasOrigin && len(project.GetBackups()) == 0 {
		return project
	}
	project = proto.CloneOf(project)
	project.Backups = nil
	project.PullRequests = nil
	if project.Files != nil {
		project.Files.Sealed = nil
	}
	if project.Source != nil {
		project.Source.Sealed, project.Source.SealedWebhook = nil, nil
	}
	if host := project.GetSource().GetHost(); host != nil {
		host.SealedToken = nil
	}
	for _, v := range project.GetVariables() {
		v.Sealed = nil
	}
	return project
}
