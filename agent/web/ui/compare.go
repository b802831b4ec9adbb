package ui

import (
	"cmp"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
)

// comparePage shows two deployments side by side.
type comparePage struct {
	App      *apppb.Ref
	Old, New *deploymentPage
}

func loadCompare(v *view) (any, error) {
	page := &comparePage{App: v.app()}
	var err error
	if page.Old, err = readDeployment(v, v.PathValue("old")); err != nil {
		return page, err
	}
	page.New, err = readDeployment(v, v.PathValue("new"))
	return page, err
}

// Sides returns both deployments.
func (p *comparePage) Sides() []*deploymentPage { return []*deploymentPage{p.Old, p.New} }

// Ready counts the instances that serve or work.
func (p *deploymentPage) Ready() int {
	n := 0
	for _, i := range p.Instances {
		attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
		if attached && i.GetPhase() == deploymentpb.Phase_PHASE_READY {
			n++
		}
	}
	return n
}

// Problems returns the states of instances that somebody should look at.
func (p *deploymentPage) Problems() []state {
	var list []state
	for _, i := range p.Instances {
		if s := instanceState(i); s.needsAttention() && !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// configDiff compares the variables of two project files, as they were deployed.
type configDiff struct {
	Rows  []diffRow
	Shown bool   // the page shows the values
	Error string // why the variables are not known
}

// diffRow is a variable of one deployment or of both.
type diffRow struct {
	Name     string
	Old, New *configpb.Variable // nil if that deployment did not have the variable
	Change   state
}

// Configuration compares the configuration. Templates call it outside of the live region, so that values
// are read once for each look at the page. Viewers get only names.
func (p *comparePage) Configuration(v *view) *configDiff {
	diff := &configDiff{Shown: v.Developer() && v.URL.Query().Get("values") != ""}
	rows := map[string]*diffRow{}
	for _, side := range p.Sides() {
		api := configpb.NewConfigClient(v.conn)
		get := api.ListNames
		if v.Developer() {
			get = api.Get
		}
		scope := appScope(p.App)
		scope.Deployment = side.Deployment.GetId()
		answer, err := get(v.ctx, &configpb.GetRequest{Exact: true, Scope: scope})
		if err != nil {
			diff.Error = message(err)
			return diff
		}
		for _, found := range answer.GetVariables() {
			row := rows[found.GetName()]
			if row == nil {
				row = &diffRow{Name: found.GetName()}
				rows[row.Name] = row
			}
			if side == p.Old {
				row.Old = found
			} else {
				row.New = found
			}
		}
	}
	for _, row := range rows {
		row.compare(v.Developer())
		diff.Rows = append(diff.Rows, *row)
	}
	slices.SortFunc(diff.Rows, func(a, b diffRow) int { return cmp.Compare(a.Name, b.Name) })
	return diff
}

func (r *diffRow) compare(hasValues bool) {
	switch {
	case r.Old == nil:
		r.Change = state{"ok", "+", "Added"}
	case r.New == nil:
		r.Change = state{"ok", "−", "Removed"}
	case !hasValues:
		r.Change = inactive("In both")
	case r.Old.GetValue() != r.New.GetValue() || r.Old.GetFile().GetPath() != r.New.GetFile().GetPath():
		r.Change = state{"ok", "●", "Changed"}
	default:
		r.Change = state{"off", "", "Same"}
	}
}
