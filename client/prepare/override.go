package prepare

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// Surroundings are the values that the apps of a scope have now, from whatever source.
type Surroundings struct {
	scope     *configpb.Scope
	variables []*configpb.Variable // of all scopes that share an app and a workspace with it
	static    []string             // see deploymentpb.Deployment
}

// ReadSurroundings reads them, and their values if withValues is set. For the global scope, it leaves out the projects.
func ReadSurroundings(ctx context.Context, cc grpc.ClientConnInterface, scope *configpb.Scope, withValues bool) (*Surroundings, error) {
	api := configpb.NewConfigClient(cc)
	read := api.ListNames
	if withValues {
		read = api.Get
	}
	isGlobal := scope.GetProject() == ""
	answer, err := read(ctx, &configpb.GetRequest{Scope: scope, IncludeNarrower: !isGlobal})
	if err != nil {
		return nil, fmt.Errorf("read the current variables: %w", err)
	}

	s := &Surroundings{scope: scope, variables: answer.GetVariables()}
	if isGlobal || scope.GetWorkspace() == configpb.AllPreviews {
		return s, nil
	}
	ref := &apppb.Ref{Project: scope.GetProject(), App: scope.GetApp(), Workspace: scope.GetWorkspace()}
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: ref})
	if err != nil && !errs.Is(err, errs.NotFound) {
		return nil, fmt.Errorf("read the current deployments: %w", err)
	}
	for _, app := range status.GetApps() {
		s.static = append(s.static, app.GetDeployment().GetStaticVariables()...)
	}
	return s, nil
}

// find returns the narrowest variable of a name whose scope fits, or nil.
func (s *Surroundings) find(name string, fits func(*configpb.Scope) bool) *configpb.Variable {
	for _, v := range slices.Backward(s.variables) {
		if v.GetName() == name && fits(v.GetScope()) {
			return v
		}
	}
	return nil
}

// own returns the variable of exactly the scope.
func (s *Surroundings) own(name string) *configpb.Variable {
	return s.find(name, func(of *configpb.Scope) bool { return s.covers(of) && s.isAsNarrowAs(of) })
}

// inherited returns the variable of a wider scope that applies so far.
func (s *Surroundings) inherited(name string) *configpb.Variable { return s.find(name, s.covers) }

// covers reports whether users have set a variable for all that the scope has.
func (s *Surroundings) covers(of *configpb.Scope) bool {
	fits := func(got, wanted string) bool { return got == "" || got == wanted }
	isForApps := fits(of.GetProject(), s.scope.GetProject()) && fits(of.GetApp(), s.scope.GetApp())
	return of.GetDeployment() == "" && isForApps && fits(of.GetWorkspace(), s.scope.GetWorkspace())
}

func (s *Surroundings) isAsNarrowAs(of *configpb.Scope) bool {
	isForSameApps := of.GetProject() == s.scope.GetProject() && of.GetApp() == s.scope.GetApp()
	return isForSameApps && of.GetWorkspace() == s.scope.GetWorkspace()
}

func (s *Surroundings) isInConfigBlock(name string) bool {
	return s.find(name, func(of *configpb.Scope) bool { return of.GetDeployment() != "" }) != nil
}

// Overrides reports whether a new variable in the scope would take the place of what the project file provides, such as
// the URL of a database block.
func (s *Surroundings) Overrides(name string) bool {
	old := s.inherited(name)
	if s.isInConfigBlock(name) {
		return s.scope.GetApp() != "" && old.GetScope().GetApp() == ""
	}
	return old == nil && slices.Contains(s.static, name)
}

// IsShadowed reports whether some app would keep the value of its project file instead.
func (s *Surroundings) IsShadowed(name string) bool {
	return s.scope.GetApp() == "" && s.isInConfigBlock(name)
}
