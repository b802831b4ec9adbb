package runner_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// proxied is a platform on which one version of each app runs, with one instance. The app "proxy" restarts with "web".
type proxied struct {
	*fixture

	mu        sync.Mutex
	instances map[string]string // by deployment
}

func newProxied(t *testing.T, patience time.Duration) *proxied {
	p := &proxied{fixture: newFixture(t, 15*time.Second, 1), instances: map[string]string{}}
	p.project(deployApp)
	text := "project = \"shop\"\napp \"web\" {" + deployApp + "}\napp \"proxy\" {\nrestart_with = [\"web\"]" + deployApp + "}\n"
	must.NoError(t, os.WriteFile(filepath.Join(p.dir, "waypoint.hcl"), []byte(text), 0o600))
	p.start(func(c *runner.Config) {
		c.Plugins.Platforms["test"] = p
		c.EntrypointBinary = "/bin/true"
		c.SetUndoWait(patience)
	})
	spec := p.spec(jobpb.Operation_OPERATION_UP)
	spec.App = ""
	p.ended(p.submit(spec), jobpb.State_STATE_SUCCEEDED)
	return p
}

func (p *proxied) Plan(context.Context, *plugin.DeployRequest) (*plugin.Plan, error) {
	return &plugin.Plan{Instances: 1, Entrypoint: true}, nil
}

func (p *proxied) Deploy(_ context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	p.restart(req.ID, deploymentpb.Phase_PHASE_READY)
	return &plugin.Deployed{}, nil
}

func (p *proxied) Suspend(_ context.Context, req *plugin.SuspendRequest) error {
	p.restart(req.ID, deploymentpb.Phase_PHASE_UNSPECIFIED)
	return nil
}

func (p *proxied) Lost() ([]string, error)                               { return nil, nil }
func (p *proxied) Restore(context.Context, *plugin.RestoreRequest) error { return nil }
func (p *proxied) Destroy(context.Context, *plugin.DestroyRequest) error { return nil }

// restart ends the instance of a deployment, and starts another one unless the phase is unspecified.
func (p *proxied) restart(deployment string, phase deploymentpb.Phase) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id := p.instances[deployment]; id != "" {
		(&cloud{b: p.fixture}).exit(id)
		delete(p.instances, deployment)
	}
	if phase == deploymentpb.Phase_PHASE_UNSPECIFIED {
		return
	}
	p.instances[deployment] = ids.New()
	p.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: p.instances[deployment], DeploymentId: deployment, NodeId: p.NodeID, NodeBoot: p.BootID, Generation: 1,
		ChildStarts: 1, Phase: phase,
	}}})
}

func (p *proxied) proxy() *deploymentpb.Deployment {
	return p.Store.Read().ServingDeployment(&apppb.Ref{Project: "shop", App: "proxy", Workspace: "default"})
}

func TestAJobForOneAppWaitsForItsProxy(t *testing.T) {
	t.Parallel()
	p := newProxied(t, timeout)
	before := p.proxy().GetRestarts()
	id := p.submit(p.spec(jobpb.Operation_OPERATION_UP))
	var restart sync.Once
	output := p.watch(0, id, func(text string) {
		if !strings.Contains(text, "proxy restarts, so that it looks up web again") {
			return
		}
		restart.Do(func() {
			wait.For(t, timeout, "the request to restart", func() bool { return p.proxy().GetRestarts() > before })
			if p.job(id).GetEndedAt() != nil {
				t.Error("the job has ended before the proxy was back")
			}
			p.restart(p.proxy().GetId(), deploymentpb.Phase_PHASE_READY)
		})
	}).text
	p.ended(id, jobpb.State_STATE_SUCCEEDED)
	restart.Do(func() { t.Errorf("the job has not waited:\n%s", output) })
}

func TestAReleaseFailsIfItBreaksAProxy(t *testing.T) {
	t.Parallel()
	p := newProxied(t, 50*time.Millisecond)
	job, _ := p.failedUp(false)
	const want = `v2 of web is released, but v1 of proxy is not ready again after that: see "waypoint logs -app=proxy"`
	if job.GetError() != want || p.serving() != 2 {
		t.Errorf("v%d serves, and the error is %q", p.serving(), job.GetError())
	}

	p.restart(p.proxy().GetId(), deploymentpb.Phase_PHASE_STARTING)
	p.ended(p.submit(p.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_SUCCEEDED) // The proxy was broken before.
}
