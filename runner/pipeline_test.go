package runner_test

import (
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/runner"
)

func TestProjectIsAppliedOnlyForNewApps(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp + "}\napp \"new\" {" + deployApp)
	var applied atomic.Int32
	b.OnApply(func(cmd *commandpb.Command) error {
		if cmd.GetProjectApply() != nil {
			applied.Add(1)
		}
		return nil
	})
	b.start(newPlatform().on("a"))
	b.up(0)
	b.up(0)
	if apps := b.Store.Read().Project("shop").GetApps(); applied.Load() != 1 || len(apps) != 2 {
		t.Errorf("applied %d times, apps are %v", applied.Load(), apps)
	}
}

func TestJobUsesTheFileThatItsCommandHasEvaluated(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(wholeApp)
	spec := b.spec(jobpb.Operation_OPERATION_BUILD)
	project, err := runner.LoadProject(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	defer project.Close()
	b.project("a mistake that fails each job that reads the file")
	run := func(age time.Duration, want jobpb.State) {
		t.Helper()
		project.SetAge(age)
		r, stop := b.start(func(c *runner.Config) { c.Project = project })
		defer stop()
		spec.Target = &jobpb.Target{RunnerId: r.ID()}
		b.ended(b.submit(spec), want)
	}
	run(-timeout, jobpb.State_STATE_SUCCEEDED)
	run(time.Minute, jobpb.State_STATE_FAILED)
	stored := &projectpb.ApplyProjectRequest{Name: "shop", Variables: map[string]string{"tag": "v2"}}
	if _, err := projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(b.User)).ApplyProject(t.Context(), stored); err != nil {
		t.Fatal(err)
	}
	run(-timeout, jobpb.State_STATE_FAILED)
}
