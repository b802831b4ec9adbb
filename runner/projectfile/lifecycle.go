package projectfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/internal/hclfile"
)

// MaxRestartWith is how many apps the attribute restart_with may name.
const MaxRestartWith = 64

// Lifecycle says when an app starts, and whether it ends.
type Lifecycle struct {
	// Task and MayExit are the attributes of these names. Lifetime combines them.
	Task, MayExit bool
	// Dependencies are the apps that this app waits for. They are apps of the project, and form no cycle.
	Dependencies []Dependency
	// RestartWith has the sorted names of the apps after whose moves this app is restarted.
	RestartWith []string
	// Idle is the time without use after which the app sleeps, or nil.
	Idle *durationpb.Duration

	restartWithAt hcl.Range
}

// Dependency is an app that another app waits for.
type Dependency struct {
	App       string
	Condition Condition
	Optional  bool // the other app is deployed even if this app fails

	at hcl.Range
}

// Condition is how far a dependency must have come.
type Condition string

// These are the conditions of depends_on.
const (
	Started   Condition = "started"   // Its instances have been started.
	Ready     Condition = "ready"     // Its new version is ready and released.
	Completed Condition = "completed" // It is a task that has succeeded.
)

// Lifetime returns what it means if the app's command exits with code 0.
func (l Lifecycle) Lifetime() deploymentpb.Lifetime {
	switch {
	case l.Task:
		return deploymentpb.Lifetime_LIFETIME_TASK
	case l.MayExit:
		return deploymentpb.Lifetime_LIFETIME_MAY_EXIT
	}
	return deploymentpb.Lifetime_LIFETIME_UNSPECIFIED
}

// applyLifecycle sets what the app's block, or a workspace block in it, says about the app's start and end.
func (l *Lifecycle) applyLifecycle(parts *partsBlock, scope *hcl.EvalContext) hcl.Diagnostics {
	if parts.Task != nil {
		l.Task = *parts.Task
	}
	if parts.MayExit != nil {
		l.MayExit = *parts.MayExit
	}
	if parts.RestartWith != nil {
		l.RestartWith = nil
		for _, name := range parts.RestartWith {
			l.RestartWith = append(l.RestartWith, CanonicalName(name))
		}
		slices.Sort(l.RestartWith)
		l.RestartWith = slices.Compact(l.RestartWith)
		l.restartWithAt = parts.RestartWithRange
	}
	var diags hcl.Diagnostics
	if parts.Idle == "never" {
		l.Idle = nil
	} else if parts.Idle != "" {
		l.Idle, diags = duration("idle", parts.Idle, parts.IdleRange)
	}
	diags = append(diags, l.setDependencies(parts.DependsOn, false, scope)...)
	return append(diags, l.setDependencies(parts.OptionalDependsOn, true, scope)...)
}

// setDependencies replaces the required or the optional dependencies, unless the attribute is not set.
func (l *Lifecycle) setDependencies(expr mapExpr, optional bool, scope *hcl.EvalContext) hcl.Diagnostics {
	if value, diags := expr.Value(scope); diags.HasErrors() || value.IsNull() {
		return diags
	}
	conditions, diags := evaluateMap(expr, scope)
	if diags.HasErrors() || len(conditions.unknown) > 0 {
		return hcl.Diagnostics{hclfile.Invalid(expr.Range(), "Invalid dependencies",
			`This must give each app a condition, as in { db = "ready", migrate = "completed" }.`)}
	}
	l.Dependencies = slices.DeleteFunc(l.Dependencies, func(d Dependency) bool { return d.Optional == optional })
	for _, name := range slices.Sorted(maps.Keys(conditions.texts)) {
		condition := Condition(conditions.texts[name])
		at := conditions.at[name]
		if !slices.Contains([]Condition{Started, Ready, Completed}, condition) {
			diags = append(diags, hclfile.Invalid(at, "Invalid condition",
				fmt.Sprintf(`The condition must be "started", "ready" or "completed", not %q.`, condition)))
		}
		l.Dependencies = append(l.Dependencies, Dependency{CanonicalName(name), condition, optional, at})
	}
	return diags
}

// finishLifecycle is called when all blocks of the app are applied. It refuses what does not go with the app's
// lifetime, and takes the URL from a task.
func (a *App) finishLifecycle(at hcl.Range) hcl.Diagnostics {
	var diags hcl.Diagnostics
	refuseIf := func(wrong bool, summary, detail string) {
		if wrong {
			diags = append(diags, hclfile.Invalid(at, summary, detail))
		}
	}
	refuseIf(a.NoEntrypoint && (a.Task || a.MayExit), "Exit without the entrypoint",
		"The entrypoint tells the cluster that a command has done its work. "+
			"Remove disable_entrypoint, or task and may_exit.")
	refuseIf(a.NoEntrypoint && len(a.RestartWith) > 0, "Restart without the entrypoint",
		"The entrypoint restarts the app. Remove disable_entrypoint, or restart_with.")
	refuseIf(a.NoEntrypoint && a.Idle != nil, "Sleep without the entrypoint",
		"The entrypoint stops and starts an app that sleeps. Remove disable_entrypoint, or idle.")
	refuseIf(len(a.RestartWith) > MaxRestartWith, "Too many apps",
		fmt.Sprintf("restart_with can name at most %d apps.", MaxRestartWith))
	refuseIf(a.Service.GetMaxEarlyFailures() > 0 && !a.MayExit, "Limit for an app that keeps running",
		"Only an app that may exit is given up. Add may_exit = true, or remove max_early_failures.")
	if !a.Task {
		return diags
	}
	const invalid = "Invalid task"
	refuseIf(a.Deploy == nil, invalid, "A task needs a deploy block, which says how its command is run.")
	refuseIf(a.Idle != nil, invalid, "A task ends by itself, so it cannot sleep. Remove idle.")
	refuseIf(a.MayExit, invalid, "A task must exit, so it cannot have may_exit. Remove one of the two.")
	refuseIf(a.Service.GetPort() != 0 || len(a.Ports) > 0, invalid, "A task takes no requests. Remove its ports.")
	refuseIf(a.Service.GetHealth() != nil || a.Service.GetImageHealth() != nil, invalid,
		"The exit code of a task says whether it has succeeded. Remove its health check.")
	refuseIf(len(a.Schedules) > 0 || len(a.BeforeRelease) > 0 || len(a.RestartWith) > 0, invalid,
		"A task leaves no instance running, so it cannot have before_release, restart_with or schedule blocks.")
	a.Service.Worker = true
	a.Service.NoHostname = true
	return diags
}

// checkDependencies reports the apps that depends_on and restart_with cannot name, and the first cycle.
func checkDependencies(apps []*App) hcl.Diagnostics {
	named := byName(apps)
	var diags hcl.Diagnostics
	unknown := func(name string, at hcl.Range) {
		diags = append(diags, hclfile.Invalid(at, "Unknown app",
			fmt.Sprintf("The project has no app %q. Databases need not be named: they start before all apps.", name)))
	}
	for _, app := range apps {
		for _, d := range app.Dependencies {
			switch other := named[d.App]; {
			case other == nil:
				unknown(d.App, d.at)
			case d.Condition == Completed && !other.Task:
				diags = append(diags, hclfile.Invalid(d.at, "Not a task",
					fmt.Sprintf(`Only a task completes. Add task = true to app %q, or write "ready".`, d.App)))
			}
		}
		for _, name := range app.RestartWith {
			switch other := named[name]; {
			case other == nil:
				unknown(name, app.restartWithAt)
			case other == app || other.Task || other.NoEntrypoint:
				diags = append(diags, hclfile.Invalid(app.restartWithAt, "Invalid app", fmt.Sprintf(
					"restart_with cannot name %q: it takes other apps that keep running under the entrypoint.", name)))
			}
		}
	}
	if _, cycle := sortApps(apps, func(a *App) []Dependency { return a.Dependencies }); cycle != nil {
		diags = append(diags, cycleError(cycle, "Dependency cycle", "These apps wait for each other"))
	}
	if _, cycle := sortApps(apps, (*App).backends); len(cycle) > 1 {
		diags = append(diags, cycleError(cycle, "Restart cycle", "These apps would restart each other"))
	}
	return diags
}

// backends returns RestartWith in the form of dependencies.
func (a *App) backends() []Dependency {
	var all []Dependency
	for _, name := range a.RestartWith {
		all = append(all, Dependency{App: name, at: a.restartWithAt})
	}
	return all
}

func cycleError(cycle []Dependency, summary, detail string) *hcl.Diagnostic {
	last := cycle[len(cycle)-1]
	names := []string{last.App}
	for _, d := range cycle {
		names = append(names, d.App)
	}
	return hclfile.Invalid(last.at, summary, detail+": "+strings.Join(names, " -> ")+".")
}

// StartOrder returns the apps so that each comes after those of them that it depends on. Otherwise they keep their
// order.
func StartOrder(apps []*App) []*App {
	sorted, _ := sortApps(apps, func(a *App) []Dependency { return a.Dependencies })
	return sorted
}

// sortApps sorts apps by the edges between them, in linear time. It also returns the edges of the first cycle that it
// meets, or nil.
func sortApps(apps []*App, edges func(*App) []Dependency) (sorted []*App, cycle []Dependency) {
	named := byName(apps)
	var path []Dependency   // the edges that have led to the current app
	depth := map[*App]int{} // for the apps on the path, the number of edges before them
	visited := map[*App]bool{}
	var visit func(app *App)
	visit = func(app *App) {
		if start, onPath := depth[app]; onPath && cycle == nil {
			cycle = slices.Clone(path[start:])
		}
		if app == nil || visited[app] {
			return
		}
		visited[app] = true
		depth[app] = len(path)
		for _, edge := range edges(app) {
			path = append(path, edge)
			visit(named[edge.App])
			path = path[:len(path)-1]
		}
		delete(depth, app)
		sorted = append(sorted, app)
	}
	for _, app := range apps {
		visit(app)
	}
	return sorted, cycle
}

func byName(apps []*App) map[string]*App {
	named := make(map[string]*App, len(apps))
	for _, app := range apps {
		named[app.Name] = app
	}
	return named
}
