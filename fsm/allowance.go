package fsm

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/allowance"
)

// projectAllow changes the allowances of a project. They are part of the project's row, so they end with it.
func projectAllow(o *op, c *commandpb.ProjectAllow) (*commandpb.Result, error) {
	request := c.GetRequest()
	if err := o.checkApp(request.GetProject(), ""); err != nil {
		return nil, err
	}
	old := o.Project(request.GetProject())
	names := slices.Concat(old.GetAllowances().Granted(), request.GetAllow())
	confines := old.GetAllowances().GetConfines()
	isDecision := allowance.AnyOfConfined(slices.Concat(request.GetAllow(), request.GetDeny()))
	if isDecision && !confines && o.active(nodeVersion6) {
		// The project keeps those that it has had since the upgrade, unless the request takes them away.
		names = append(names, allowance.OfConfined()...)
		confines = true
	}
	row := proto.CloneOf(old)
	row.Allowances = &projectpb.Allowances{Names: allowance.Missing(names, request.GetDeny()), Confines: confines}
	if proto.Equal(row, old) {
		return unchanged(row.GetName()), nil
	}
	row.Version++
	row.UpdatedAt = o.now
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

// checkAllowances refuses a new deployment that needs more than its project is allowed. The runner has checked that
// before the build, but an admin may have taken an allowance away since.
func checkAllowances(o *op, d *deploymentpb.Deployment) error {
	project := d.GetApp().GetProject()
	missing := allowance.Missing(d.GetDemands().GetAllowances(), o.Project(project).GetAllowances().Granted())
	if len(missing) == 0 || !o.active(nodeVersion5) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "app %s needs %s, which project %s is not allowed: %s",
		d.GetApp().GetApp(), strings.Join(missing, " and "), project, allowance.Remedy(project, missing))
}
