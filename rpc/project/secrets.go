package project

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// ListSecrets returns the generated secrets of a workspace without their values.
func (s *Service) ListSecrets(
	ctx context.Context, req *projectpb.GetSecretsRequest,
) (*projectpb.GetSecretsResponse, error) {
	return s.secrets(ctx, req, func(_, _ []byte) ([]byte, error) { return nil, nil })
}

// GetSecrets returns the generated secrets of a workspace with their values.
func (s *Service) GetSecrets(
	ctx context.Context, req *projectpb.GetSecretsRequest,
) (*projectpb.GetSecretsResponse, error) {
	return s.secrets(ctx, req, s.cfg.Sealer.Open)
}

func (s *Service) secrets(
	ctx context.Context, req *projectpb.GetSecretsRequest, open func(envelope, aad []byte) ([]byte, error),
) (*projectpb.GetSecretsResponse, error) {
	project, workspace := req.GetProject(), req.GetWorkspace()
	if err := checkWorkspace(ctx, project, workspace); err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	if tx.Project(project) == nil {
		return nil, missing(project)
	}
	own, left := tx.GeneratedSecrets(project, workspace)
	answer := &projectpb.GetSecretsResponse{}
	for _, row := range left {
		answer.Left = append(answer.Left, row.GetName())
	}
	answer.Left = slices.Compact(answer.Left)
	// The job of one app must also learn that other apps have data, because all apps share the secrets.
	if call.From(ctx).Scope.Sees(access.Object{Project: project, Workspace: workspace}) {
		answer.HasData = hasData(tx.For(access.Everything()), project, workspace)
	}
	for _, row := range own {
		if req.GetName() != "" && row.GetName() != req.GetName() {
			continue
		}
		row = proto.CloneOf(row)
		for _, value := range row.GetValues() {
			text, err := open(value.GetSealed(), state.GeneratedSecretAAD(project, workspace))
			if err != nil {
				return nil, fmt.Errorf("decrypt secret %s: %w", row.GetName(), err)
			}
			value.Text = string(text)
			value.Sealed = nil
		}
		answer.Secrets = append(answer.Secrets, row)
	}
	return answer, nil
}

// hasData reports whether a workspace may have data. Any deployment counts, even a destroyed one, because it may have
// written to places that the cluster does not know, such as a directory of its machine.
func hasData(tx *state.Tx, project, workspace string) bool {
	if tx.Preview(project, workspace) != nil {
		return false // Its data is only a copy, and a pull request that adds a secret has nobody to confirm that.
	}
	hasVolumes := slices.ContainsFunc(tx.Project(project).GetVolumes(), func(v *deploymentpb.Volume) bool {
		return v.GetWorkspace() == workspace
	})
	hasDeployed := slices.ContainsFunc(tx.ProjectCounters(project), func(c *commandpb.Counters) bool {
		return c.GetApp().GetWorkspace() == workspace && c.GetDeployments() > 0
	})
	return hasVolumes || hasDeployed || len(tx.Databases(&apppb.Ref{Project: project, Workspace: workspace})) > 0
}

// UpdateSecrets seals the values that a job has chosen, and records them.
func (s *Service) UpdateSecrets(
	ctx context.Context, req *projectpb.UpdateSecretsRequest,
) (*projectpb.UpdateSecretsResponse, error) {
	if err := checkWorkspace(ctx, req.GetProject(), req.GetWorkspace()); err != nil {
		return nil, err
	}
	command := &commandpb.SecretsUpdate{Project: req.GetProject(), Workspace: req.GetWorkspace()}
	aad := state.GeneratedSecretAAD(req.GetProject(), req.GetWorkspace())
	for _, update := range req.GetUpdates() {
		if err := checkVariableName(update.GetName()); err != nil {
			return nil, err
		}
		// The name is in the salt, so that equal values of two secrets do not look equal.
		sealed, err := s.cfg.Sealer.Seal([]byte(update.GetText()), aad, call.From(ctx).RequestID+"/"+update.GetName())
		if err != nil {
			return nil, err
		}
		command.Updates = append(command.Updates, &projectpb.SecretUpdate{
			Name:      update.GetName(),
			IfVersion: update.GetIfVersion(),
			Recipe:    update.GetRecipe(),
			Sealed:    sealed,
		})
	}
	if _, err := s.cfg.State.Write(ctx, &commandpb.Command_SecretsUpdate{SecretsUpdate: command}); err != nil {
		return nil, err
	}
	return &projectpb.UpdateSecretsResponse{}, nil
}

// ChangeSecrets renews, deletes or renames secrets.
func (s *Service) ChangeSecrets(
	ctx context.Context, req *projectpb.ChangeSecretsRequest,
) (*projectpb.ChangeSecretsResponse, error) {
	if err := cmp.Or(checkWorkspace(ctx, req.GetProject(), req.GetWorkspace()), checkChange(req)); err != nil {
		return nil, err
	}
	call.From(ctx).Note("secrets", req.GetNames())
	command := &commandpb.Command_SecretsChange{SecretsChange: &commandpb.SecretsChange{Request: req}}
	if _, err := s.cfg.State.Write(ctx, command); err != nil {
		return nil, err
	}
	return &projectpb.ChangeSecretsResponse{}, nil
}

func checkChange(req *projectpb.ChangeSecretsRequest) error {
	for _, name := range req.GetNames() {
		if err := checkVariableName(name); err != nil {
			return err
		}
	}
	renames := req.GetRenameTo() != ""
	switch {
	case !renames && req.GetRenew() != req.GetDelete() && len(req.GetNames()) > 0:
		return nil
	case renames && !req.GetRenew() && !req.GetDelete() && len(req.GetNames()) == 1:
		return checkVariableName(req.GetRenameTo())
	}
	return errs.New(errs.Invalid, "either renew secrets, or delete secrets, or rename one secret")
}

// checkWorkspace checks the names of a project and a workspace, and notes them for the audit log.
func checkWorkspace(ctx context.Context, project, workspace string) error {
	if err := cmp.Or(names.Check("project", project), names.Check("workspace", workspace)); err != nil {
		return err
	}
	call.From(ctx).Note("project", project)
	call.From(ctx).Note("workspace", workspace)
	return nil
}
