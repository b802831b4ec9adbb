package runner_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
)

// puller is a builder of images in a registry that needs a login.
type puller struct{ err error }

func (puller) Build(context.Context, *plugin.BuildRequest) (*plugin.Artifact, error) {
	return &plugin.Artifact{Description: "web:1", Image: &plugin.Image{Name: "web:1", Pushed: true, Login: "built"}}, nil
}

func (p *puller) Login(plugin.Body, *plugin.Artifact) (string, error) { return "l0gin", p.err }

// pulling is a platform that remembers with which login it got the image.
type pulling struct {
	*platform
	login string
}

func (e *pulling) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	e.login = req.Artifact.Image.Login
	return e.platform.Deploy(ctx, req)
}

func TestPlatformGetsTheLoginOfTheProjectFile(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("  build {\n    use \"pull\" {}\n  }" + deployApp)
	p, e := &puller{}, &pulling{platform: newPlatform()}
	b.start(func(c *runner.Config) {
		e.on("a")(c)
		c.Plugins.Builders["pull"], c.Plugins.Platforms["test"] = p, e
	})
	b.up(0)
	if e.login != "l0gin" {
		t.Errorf("the first deployment has the login %q", e.login)
	}
	b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_DEPLOY)), jobpb.State_STATE_SUCCEEDED)
	if e.login != "l0gin" {
		t.Errorf("a later deployment has the login %q", e.login)
	}
	p.err = errors.New("artifact.tag is not known")
	job := b.submit(b.spec(jobpb.Operation_OPERATION_DEPLOY))
	b.ended(job, jobpb.State_STATE_SUCCEEDED)
	if output := b.watch(0, job, nil).text; e.login != "" || !strings.Contains(output, "with the Docker CLI's login") {
		t.Errorf("the login is %q, the output\n%s", e.login, output)
	}
}
