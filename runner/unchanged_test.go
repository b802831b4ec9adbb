package runner_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
)

// comparing is a platform that has to stop a deployment for the next one.
type comparing struct {
	*single
	settings map[string]string // by deployment
	broken   map[string]bool   // deployments that have failed
}

func (p comparing) Status(_ context.Context, d *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	if p.broken[d.ID] {
		return []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceFailed}}, nil
	}
	return []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceReady}}, nil
}

func (p comparing) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	p.settings[req.ID] = req.Settings
	return p.single.Deploy(ctx, req)
}

func (p comparing) Unchanged(_ context.Context, current *plugin.Deployment, req *plugin.DeployRequest) (bool, error) {
	return p.settings[current.ID] == req.Settings, nil
}

func TestUnchangedAppIsNotInterrupted(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	p := comparing{&single{platform: newPlatform()}, map[string]string{}, map[string]bool{}}
	b.start(func(c *runner.Config) {
		p.on(c)
		c.Plugins.Platforms["test"] = p
	})
	up := func(want int, config string, force bool) *jobpb.Job {
		t.Helper()
		b.project(deployApp + config)
		spec := b.spec(jobpb.Operation_OPERATION_UP)
		spec.Force = force
		job := b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
		if b.serving() != uint64(want) {
			t.Errorf("v%d serves, want v%d", b.serving(), want)
		}
		return job
	}
	const config = "\nconfig {\n  env = { A = 1 }\n}"
	up(1, "", false)
	stages := up(1, "", false).GetStages()
	if last := stages[len(stages)-1]; last.GetName() != "deploy" || last.GetState() != jobpb.StageState_STAGE_STATE_SKIPPED {
		t.Errorf("the last stage is %v", last)
	}
	up(2, config, false)
	for _, url := range []string{"\nurl { compress = true }", ""} { // rules need no new deployment
		up(2, config+url, false)
		if sites := b.Store.Read().Sites("shop"); (len(sites) == 0) != (url == "") {
			t.Errorf("with %q the sites are %v", url, sites)
		}
	}
	up(3, config, true)
	p.broken[p.serves] = true
	up(4, config, false)

	// A new schedule is a change, which this platform cannot run.
	b.project(deployApp + config + "\nschedule \"report\" {\ncron = \"@daily\"\ncommand = [\"true\"]\n}")
	if job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), "without the entrypoint") {
		t.Errorf("with a schedule: %s", job.GetError())
	}
}
