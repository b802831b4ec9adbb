package database

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
)

// GetUses says to which databases the variables of a deployment lead. It goes by their values, so it also knows about
// deployments of earlier releases, and about a URL that a user has copied into another variable.
func (s *Service) GetUses(ctx context.Context, req *databasepb.GetUsesRequest) (*databasepb.GetUsesResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	d := tx.Deployment(req.GetDeploymentId())
	if d == nil {
		return nil, errs.New(errs.NotFound, "there is no deployment %q", names.Short(req.GetDeploymentId()))
	}
	databases := tx.Databases(&apppb.Ref{Project: d.GetApp().GetProject(), Workspace: d.GetApp().GetWorkspace()})
	var recognizers []func(value string) bool
	for _, db := range databases {
		engine, err := engines.Find(db.GetSpec().GetEngine())
		if err != nil {
			return nil, err
		}
		secrets, err := members.Secrets(db, s.cfg.Keyring.Open)
		if err != nil {
			return nil, err
		}
		recognizers = append(recognizers, database.Recognizer(engine, db, secrets))
	}
	answer := &databasepb.GetUsesResponse{}
	variables, _ := tx.EffectiveConfig(d.GetApp(), d.GetId())
	for _, v := range variables {
		if v.GetFile() != nil {
			continue
		}
		value, err := s.cfg.Keyring.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
		if err != nil {
			return nil, fmt.Errorf("decrypt variable %s: %w", v.GetName(), err)
		}
		appWide := v.GetScope().GetApp() != "" && v.GetScope().GetDeployment() == ""
		use := &databasepb.Use{Variable: v.GetName(), Overrides: appWide}
		at := slices.IndexFunc(recognizers, func(leadsTo func(string) bool) bool { return leadsTo(string(value)) })
		if at >= 0 {
			use.DatabaseId = databases[at].GetId()
		}
		answer.Uses = append(answer.Uses, use)
	}
	return answer, nil
}
