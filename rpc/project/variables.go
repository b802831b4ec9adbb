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
func (s *Service) seal(
	ctx context.Context, req *projectpb.ApplyProjectRequest,
) (common, forPreviews []*projectpb.Variable, err error) {
	common, err = s.sealList(ctx, req.GetName(), req.GetVariables(), req.GetDeleteVariables(), state.ProjectVariableAAD)
	if err != nil {
		return nil, nil, err
	}
	for _, v := range common {
		v.Previews = req.GetMarkForPreviews()
	}
	forPreviews, err = s.sealList(ctx, req.GetName(), req.GetPreviewVariables(), req.GetDeletePreviewVariables(),
		state.PreviewVariableAAD)
	return common, forPreviews, err
}

// sealList checks the changes of one of a project's lists of variables, and seals the values.
func (s *Service) sealList(
	ctx context.Context, project string, values map[string]string, deleted []string, aad func(string, string) []byte,
) ([]*projectpb.Variable, error) {
	changed := slices.AppendSeq(slices.Clone(deleted), maps.Keys(values))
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
	for _, name := range slices.Sorted(maps.Keys(values)) {
		envelope, err := s.cfg.Sealer.Seal([]byte(values[name]), aad(project, name), call.From(ctx).RequestID)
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
	hasValues := len(project.GetVariables())+len(project.GetPreviewVariables()) > 0
	hasBackups := len(project.GetBackups())+len(project.GetLeftOutVolumes()) > 0
	hasRestores := len(project.GetRestores())+len(project.GetRestoreTests())+len(project.GetImports()) > 0
	if !hasValues && !hasOrigin && !hasBackups && !hasRestores && len(project.GetImageRecords()) == 0 {
		return project
	}
	project = proto.CloneOf(project)
	project.Backups = nil
	project.LeftOutVolumes = nil
	project.PullRequests = nil
	project.AbandonedWorkspaces = nil
	project.Restores = nil
	project.RestoreTests = nil
	project.Imports = nil
	project.Branches = nil
	project.ImageRecords = nil
	if project.Files != nil {
		project.Files.Sealed = nil
	}
	if project.AddedFiles != nil {
		project.AddedFiles.Sealed = nil
	}
	if project.Source != nil {
		project.Source.Sealed, project.Source.SealedWebhook = nil, nil
	}
	if host := project.GetSource().GetHost(); host != nil {
		host.SealedToken = nil
	}
	for _, v := range slices.Concat(project.GetVariables(), project.GetPreviewVariables()) {
		v.Sealed = nil
	}
	return project
}
