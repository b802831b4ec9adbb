package config

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Get returns the variables of a scope, sorted by name and then from the widest
// to the narrowest, with their values if the caller may read them.
func (s *Service) Get(ctx context.Context, req *configpb.GetRequest) (*configpb.GetResponse, error) {
	return s.list(ctx, req, call.From(ctx).Scope.Holds(policypb.Right_RIGHT_READ_SECRETS) == nil)
}

// ListNames returns the variables of a scope as Get does, but without their values. So viewers
// may call it, and the audit log does not record it.
func (s *Service) ListNames(ctx context.Context, req *configpb.GetRequest) (*configpb.GetResponse, error) {
	return s.list(ctx, req, false)
}

// list returns the variables of a scope, with their values if withValues is true.
func (s *Service) list(ctx context.Context, req *configpb.GetRequest, withValues bool) (*configpb.GetResponse, error) {
	if err := checkGet(req); err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(selected(tx, req), func(v *configpb.Variable) bool {
		return req.GetName() != "" && v.GetName() != req.GetName()
	})
	job := tx.Job(call.From(ctx).Attempt.GetJobId()).GetSpec()
	if tx.Preview(job.GetProject(), job.GetWorkspace()) != nil {
		rows = state.ForPreview(rows, job.GetWorkspace())
	}
	var unreadable error
	answer := &configpb.GetResponse{}
	answer.Variables, answer.NextPageToken, err = call.Page(req, rows, func(v *configpb.Variable) *configpb.Variable {
		out := bare(v)
		out.Withheld = !call.From(ctx).Scope.Workspaces().Has(v.GetScope().GetWorkspace())
		if withValues && !out.Withheld {
			value, err := s.cfg.Sealer.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
			if err != nil {
				unreadable = fmt.Errorf("open config variable %s: %w", v.GetName(), err)
			}
			out.Value = string(value)
		}
		return out
	})
	return answer, cmp.Or(err, unreadable)
}

// selected returns the requested rows.
func selected(tx *state.Tx, req *configpb.GetRequest) []*configpb.Variable {
	scope := &configpb.Scope{}
	proto.Merge(scope, req.GetScope())
	if req.GetEffective() && scope.GetWorkspace() == "" {
		scope.Workspace = names.DefaultWorkspace
	}
	ref := &apppb.Ref{Project: scope.GetProject(), App: scope.GetApp(), Workspace: scope.GetWorkspace()}
	if !req.GetExact() && scope.GetDeployment() == "" && ref.GetApp() != "" && ref.GetWorkspace() != "" {
		scope.Deployment = tx.DefaultDeployment(ref).GetId()
	}
	switch {
	case req.GetIncludeNarrower():
		unused := func(v *configpb.Variable) bool { return !used(tx, v) }
		return slices.DeleteFunc(tx.ConfigVariablesWithin(scope), unused)
	case req.GetEffective():
		vars, _ := tx.EffectiveConfig(ref, scope.GetDeployment())
		return vars
	case req.GetName() != "":
		return tx.ConfigVariablesNamed(scope, req.GetExact(), req.GetName())
	}
	return tx.ConfigVariables(scope, req.GetExact())
}

// used reports whether a variable still applies, which it does unless it belongs to a former deployment.
func used(tx *state.Tx, v *configpb.Variable) bool {
	scope := v.GetScope()
	if scope.GetDeployment() == "" {
		return true
	}
	app := &apppb.Ref{Project: scope.GetProject(), App: scope.GetApp(), Workspace: scope.GetWorkspace()}
	return scope.GetDeployment() == tx.DefaultDeployment(app).GetId()
}

func checkGet(req *configpb.GetRequest) error {
	if err := checkScope(req.GetScope()); err != nil {
		return err
	}
	if req.GetName() != "" {
		if err := checkName(req.GetName()); err != nil {
			return err
		}
	}
	if req.GetEffective() && req.GetExact() {
		return errs.New(errs.Invalid, "effective and exact exclude each other: ask for one of them")
	}
	if req.GetIncludeNarrower() && (req.GetEffective() || req.GetExact()) {
		return errs.New(errs.Invalid, "include_narrower cannot be combined with effective or exact")
	}
	if req.GetEffective() && (req.GetScope().GetProject() == "" || req.GetScope().GetApp() == "") {
		return errs.New(errs.Invalid, "the effective configuration is that of one app: name its project and the app")
	}
	return nil
}
