package runner_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
)

// single is a platform on which one deployment runs at a time.
type single struct {
	*platform
	deployments []string // in the order in which they were made
	serves      string
	lose        func() // unless nil, Deploy calls it and does not return before the attempt is stopped
}

func (p *single) on(config *runner.Config) {
	config.Plugins.Platforms["test"] = p
	config.Host = "a"
}

func (p *single) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	replaced := p.serves != ""
	p.deployments, p.serves = append(p.deployments, req.ID), req.ID
	_, err := p.platform.Deploy(ctx, req)
	if p.lose != nil {
		p.lose()
		<-ctx.Done()
	}
	return &plugin.Deployed{Replaced: replaced}, err
}

func (*single) Lost() ([]string, error) { return nil, nil }

func (p *single) Restore(_ context.Context, req *plugin.RestoreRequest) error {
	p.serves = req.ID
	return nil
}

func (p *single) Suspend(_ context.Context, req *plugin.SuspendRequest) error {
	if p.serves == req.ID {
		p.serves = ""
	}
	return nil
}

// version returns which deployment runs, from 1; 0: none.
func (p *single) version() int { return slices.Index(p.deployments, p.serves) + 1 }

func TestOnlyTheServingDeploymentRuns(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	p := &single{platform: newPlatform()}
	b.start(p.on)
	b.up(0)
	b.up(0)
	if p.version() != 2 {
		t.Errorf("v%d runs after the second deployment", p.version())
	}
	p.status = []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceFailed, Reason: "exited with code 3"}}
	if _, output := b.failedUp(false); p.version() != 2 || !strings.Contains(output, "v2 runs again\n") {
		t.Errorf("v%d runs after a failed deployment:\n%s", p.version(), output)
	}
	b.rollback(jobpb.State_STATE_SUCCEEDED)
	if p.version() != 1 || b.serving() != 1 {
		t.Errorf("v%d runs and v%d serves after a rollback", p.version(), b.serving())
	}
}

// migrating is a cloud on which the second deployment stops the first one, and fails.
type migrating struct {
	*cloud
	first      *plugin.Deployment
	breaksData bool // the first deployment then no longer starts
}

func (p *migrating) on(config *runner.Config) {
	p.cloud.on(config)
	config.Plugins.Platforms["test"] = p
}

func (p *migrating) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	if p.first == nil {
		p.first = &plugin.Deployment{ID: req.ID}
		return p.cloud.Deploy(ctx, req)
	}
	p.status = []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceFailed, Reason: "exited with code 3"}}
	return &plugin.Deployed{Replaced: true}, p.Scale(ctx, &plugin.ScaleRequest{Deployment: *p.first})
}

func (*migrating) Lost() ([]string, error) { return nil, nil }

func (p *migrating) Restore(ctx context.Context, _ *plugin.RestoreRequest) error {
	if p.breaksData {
		return nil
	}
	return p.Scale(ctx, &plugin.ScaleRequest{Deployment: *p.first, Instances: 1})
}

func TestAFailedDeploymentSaysWhetherTheOldOneIsReadyAgain(t *testing.T) {
	for want, breaksData := range map[string]bool{
		"v1 runs again\n": false,
		"v1 was started again, but 0 of 1 instances are ready": true,
	} {
		b := newFixture(t, 15*time.Second, 1)
		b.project(deployApp)
		p := &migrating{cloud: newCloud(b), breaksData: breaksData}
		b.start(p.on)
		b.up(0)
		if _, output := b.failedUp(false); !strings.Contains(output, want) {
			t.Errorf("%q is missing in\n%s", want, output)
		}
	}
}
