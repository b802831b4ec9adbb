package runner

import (
	"context"
	"fmt"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/errs"
	"waypoint/runner/job"
	"waypoint/runner/projectfile"
)

// configure gives a new deployment the configuration from the project file, before its instances start. The instances
// of other deployments keep their configuration.
func (s *deployStage) configure(ctx context.Context, deployment string) error {
	ctx, cancel := context.WithTimeout(ctx, job.CallTimeout)
	defer cancel()
	if s.app.Policy != nil {
		if err := afterCommit(ctx, s.operation, s.setPolicy); err != nil {
			return err
		}
	}
	changes := configChanges(s.app, s.ref(), deployment)
	if len(changes) == 0 {
		return nil
	}
	if _, err := s.configs.Set(ctx, &configpb.SetRequest{Changes: changes}); err != nil {
		return fmt.Errorf("set the configuration of app %s: %w", s.app.Name, err)
	}
	return nil
}

// setPolicy says how all instances of the app take up a new configuration.
func (s *deployStage) setPolicy(ctx context.Context) error {
	set := &configpb.SetPolicyRequest{Project: s.project.Name, App: s.app.Name, Policy: policyOf(s.app.Policy)}
	_, err := s.configs.SetPolicy(ctx, set)
	if errs.Is(err, errs.PermissionDenied) {
		s.Printf("Warning: the configuration policy stays as it is: %v.\n", err)
	} else if err != nil {
		return fmt.Errorf("set the configuration policy of app %s: %w", s.app.Name, err)
	}
	return nil
}

// configChanges returns the changes that give one deployment the app's variables and files.
func configChanges(app *projectfile.App, ref *apppb.Ref, deployment string) []*configpb.Change {
	scope := &configpb.Scope{
		Project:    ref.GetProject(),
		App:        ref.GetApp(),
		Workspace:  ref.GetWorkspace(),
		Deployment: deployment,
	}
	var changes []*configpb.Change
	for name, value := range app.Env {
		changes = append(changes, &configpb.Change{Scope: scope, Name: name, Value: value})
	}
	for _, file := range app.Files {
		changes = append(changes, &configpb.Change{
			Scope: scope,
			Name:  file.Name,
			Value: file.Content,
			File:  &configpb.File{Path: file.Path, Mode: file.Mode, Owner: file.Owner},
		})
	}
	return changes
}

// policyOf converts a policy for the cluster.
func policyOf(p *projectfile.Policy) *configpb.Policy {
	return &configpb.Policy{
		Reload:         projectfile.ParseReload(p.Reload),
		Signal:         p.Signal,
		MaxUnavailable: p.MaxUnavailable,
	}
}
