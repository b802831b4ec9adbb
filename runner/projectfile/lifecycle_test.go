package projectfile

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"waypoint/api/deploymentpb"
)

const deployBlock = "deploy {\n use \"noop\" {}\n}\n"

func TestTasksAndDependenciesAreRead(t *testing.T) {
	text := `project = "shop"
		parallel = true
		app "web" {
			depends_on = { migrate = "completed" }
			optional_depends_on = { cache = "started" }
			restart_with = ["cache"]
			workspace "test" { depends_on = {} }
		}
		app "cache" { may_exit = true }
		app "migrate" {
			task = true
			` + deployBlock + "}\n"
	describe := func(p *Project) (all []string) {
		for _, d := range p.App("web").Dependencies {
			all = append(all, fmt.Sprint(d.App, " ", d.Condition, " ", d.Optional))
		}
		return all
	}
	p := load(t, text, nil, "")
	if got := describe(p); !p.Parallel || !slices.Equal(got, []string{"migrate completed false", "cache started true"}) {
		t.Errorf("parallel is %t, and web depends on %q", p.Parallel, got)
	}
	if task := p.App("migrate"); task.Lifetime() != deploymentpb.Lifetime_LIFETIME_TASK || !task.Service.GetWorker() {
		t.Errorf("the task is %+v", task)
	}
	if got := describe(load(t, text, nil, "test")); !slices.Equal(got, []string{"cache started true"}) {
		t.Errorf("in the workspace, web depends on %q", got)
	}
}

func TestMistakesInDependenciesAreNamed(t *testing.T) {
	const others = `app "b" { depends_on = { c = "started" } }
		app "c" { depends_on = { a = "ready" } }
		app "d" { restart_with = ["a"] }`
	for body, want := range map[string]string{
		`depends_on = { b = "ready" }`:                   "waypoint.hcl:6,32: Dependency cycle: These apps wait for each other: a -> b -> c -> a.",
		`depends_on = { a = "ready" }`:                   "wait for each other: a -> a.",
		`restart_with = ["d"]`:                           "would restart each other: a -> d -> a.",
		`restart_with = ["a"]`:                           `restart_with cannot name "a"`,
		`depends_on = { x = "ready" }`:                   `waypoint.hcl:3,20: Unknown app: The project has no app "x"`,
		`depends_on = { d = "completed" }`:               `Add task = true to app "d"`,
		`depends_on = { d = "healthy" }`:                 `not "healthy"`,
		`depends_on = ["d"]`:                             "must give each app a condition",
		"task = true":                                    "needs a deploy block",
		"task = true\nurl { port = 80 }\n" + deployBlock: "takes no requests",
		"may_exit = true\ndisable_entrypoint = true":     "Exit without the entrypoint",
	} {
		_, err := LoadProject(write(t, "project = \"shop\"\napp \"a\" {\n"+body+"\n}\n"+others), Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot  %v\nwant %s", body, err, want)
		}
	}
}

// TestStartOrderFollowsDependencies has so many paths through its apps that walking each would never end.
func TestStartOrderFollowsDependencies(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	apps := make([]*App, 1000)
	for i := range apps {
		apps[i] = &App{Name: fmt.Sprint(i)}
		for range min(i, 5) {
			other := max(0, i-1-random.IntN(8))
			apps[i].Dependencies = append(apps[i].Dependencies, Dependency{App: fmt.Sprint(other), Condition: Ready})
		}
	}
	if !slices.Equal(StartOrder(apps), apps) {
		t.Error("apps that were in order have changed places")
	}
	random.Shuffle(len(apps), func(i, j int) { apps[i], apps[j] = apps[j], apps[i] })
	started := map[string]bool{}
	for _, app := range StartOrder(apps) {
		if slices.ContainsFunc(app.Dependencies, func(d Dependency) bool { return !started[d.App] }) {
			t.Fatalf("app %s starts before one of %v", app.Name, app.Dependencies)
		}
		started[app.Name] = true
	}
	if diags := checkDependencies(apps); len(started) != len(apps) || diags.HasErrors() {
		t.Errorf("%d apps start: %v", len(started), diags)
	}
}
