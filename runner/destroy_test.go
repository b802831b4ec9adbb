package runner_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// platform is a fake host-bound platform that records what runs.
type platform struct {
	mu     sync.Mutex
	runs   map[string]bool
	fail   error                   // returned by Deploy
	stuck  error                   // returned by Destroy
	status []plugin.InstanceStatus // default: one instance is ready
}

func (p *platform) Plan(context.Context, *plugin.DeployRequest) (*plugin.Plan, error) {
	return &plugin.Plan{Instances: 1, HostBound: true, Data: []byte("planned")}, nil
}

func (p *platform) Status(context.Context, *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status != nil {
		return p.status, nil
	}
	return []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceReady}}, nil
}

func (p *platform) Deploy(_ context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fail != nil {
		return nil, p.fail
	}
	p.runs[req.ID] = true
	return &plugin.Deployed{}, nil
}

func (p *platform) Destroy(_ context.Context, req *plugin.DestroyRequest) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if string(req.Data) != "planned" {
		return errors.New("the deployment's data is lost")
	}
	if p.stuck != nil {
		return p.stuck
	}
	delete(p.runs, req.ID)
	return nil
}

func (p *platform) running() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.runs)
}

func (p *platform) on(host string) func(*runner.Config) {
	return func(c *runner.Config) {
		c.Host = host
		c.Plugins.Platforms["test"] = p
	}
}

const deployApp = `
  deploy {
    use "test" {}
  }
`

func newPlatform() *platform { return &platform{runs: map[string]bool{}} }

func (b *fixture) up(retain uint32) *jobpb.Job {
	b.Helper()
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.PruneRetain = retain
	return b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
}

func TestReleasePrunesOldDeployments(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	p := newPlatform()
	b.start(p.on("a"))
	for range 3 {
		b.up(2)
	}
	left := b.deployments()
	if len(left) != 2 || left[0].GetSequence() != 3 || left[1].GetSequence() != 2 || p.running() != 2 {
		t.Errorf("deployments are %v, %d run", left, p.running())
	}
	b.up(0)
	if left = b.deployments(); len(left) != 3 {
		t.Errorf("deployments are %v, all are to be kept", left)
	}
	// A rollback keeps the deployment that was released before.
	spec := b.spec(jobpb.Operation_OPERATION_RELEASE)
	spec.PruneRetain, spec.DeploymentIds = 2, []string{left[2].GetId()}
	b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
	if left = b.deployments(); len(left) != 2 || left[0].GetSequence() != 4 || left[1].GetSequence() != 2 {
		t.Errorf("deployments are %v", left)
	}
}

func TestDeploymentsOfAReplacedSwarmArePruned(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	plain, err := proto.Marshal(&runnerpb.Swarm{Id: "new"})
	must.NoError(t, err)
	sealed, err := b.Keyring.Seal(plain, []byte(state.SwarmSecret), "")
	must.NoError(t, err)
	id := ids.New()
	b.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{Id: id, NodeId: b.NodeID, NodeBoot: "other", Generation: 1, Local: true}}})
	b.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: id, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM, Target: &jobpb.Target{RunnerId: id}}}})
	wait.For(t, timeout, "the job about the swarm", func() bool { return b.job(id).GetState() == jobpb.State_STATE_RUNNING })
	b.Do(&commandpb.Command_SwarmSet{SwarmSet: &commandpb.SwarmSet{Fence: &deploymentpb.Fence{JobId: id, Attempt: 1}, Sealed: sealed}})

	p := newPlatform()
	b.start(p.on("a"))
	b.up(2)
	b.up(2)
	for _, step := range []struct {
		engine string // its swarm
		left   int
	}{{"a laptop's", 3}, {"new", 2}} {
		p.mu.Lock()
		p.stuck = &plugin.OtherSwarmError{Here: step.engine, Err: errors.New("another swarm")}
		p.mu.Unlock()
		if b.up(2); len(b.deployments()) != step.left {
			t.Errorf("with an engine in %s swarm, the deployments are %v", step.engine, b.deployments())
		}
	}
}

func TestQueuedPruneKeepsWhatWasReleasedSince(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	onA, onB := newPlatform(), newPlatform()
	_, stopA := b.start(onA.on("a"))
	b.up(0)
	stopA()
	b.start(onB.on("b"))
	first := b.deployments()[0]
	b.up(1)
	b.up(1)
	spec := b.spec(jobpb.Operation_OPERATION_RELEASE)
	spec.DeploymentIds = []string{first.GetId()}
	b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
	queued := b.Store.Read().Jobs(stateQueued())
	b.start(onA.on("a"))
	b.ended(queued[0].GetId(), jobpb.State_STATE_SUCCEEDED)
	if onA.running() != 1 {
		t.Error("what is released was destroyed")
	}
}

func TestDestroyWithoutProjectFile(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	p := newPlatform()
	b.start(p.on("a"))
	b.up(0)
	b.up(0)
	spec := b.spec(jobpb.Operation_OPERATION_DESTROY)
	spec.Folder = ""
	job := b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
	if len(b.deployments()) != 0 || p.running() != 0 {
		t.Errorf("left are %v, %d run", b.deployments(), p.running())
	}
	if got := job.GetStages()[0].GetMessage(); got != "2 destroyed" {
		t.Errorf("stage says %q", got)
	}
}

func TestPruneQueuesJobForAnotherHost(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	onA, onB := newPlatform(), newPlatform()
	_, stopA := b.start(onA.on("a"))
	b.up(0)
	stopA()
	b.start(onB.on("b"))
	b.up(1) // keeps what served before
	if left := b.deployments(); len(left) != 2 {
		t.Errorf("deployments are %v", left)
	}
	b.up(1)
	b.up(1)
	queued := b.Store.Read().Jobs(stateQueued())
	if len(queued) != 1 || queued[0].GetSpec().GetTarget().GetHost() != "a" || len(queued[0].GetSpec().GetDeploymentIds()) != 1 {
		t.Fatalf("queued are %v", queued)
	}
	if left := b.deployments(); len(left) != 3 || onA.running() != 1 || onB.running() != 2 {
		t.Errorf("deployments are %v", left)
	}
	b.start(onA.on("a"))
	b.ended(queued[0].GetId(), jobpb.State_STATE_SUCCEEDED)
	wait.For(t, timeout, "host a to be empty", func() bool { return onA.running() == 0 })
	if left := b.deployments(); len(left) != 2 || left[1].GetHost() != "b" {
		t.Errorf("deployments are %v", left)
	}
}

func TestDeployRejectsArtifactOfAnotherHost(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(wholeApp)
	_, stop := b.start(nil)
	b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_BUILD)), jobpb.State_STATE_SUCCEEDED)
	stop()
	b.start(func(c *runner.Config) { c.Host = "elsewhere" })
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_DEPLOY)), jobpb.State_STATE_FAILED)
	if !strings.Contains(job.GetError(), "exists only on host here, not on elsewhere") {
		t.Errorf("error is %q", job.GetError())
	}
}

func TestProjectFileErrorsHavePosition(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("  deploy {\n    use \"nowhere\" {}\n  }")
	b.start(nil)
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	if !strings.Contains(job.GetError(), `waypoint.hcl:4,9: there is no platform "nowhere"; this version has: noop`) {
		t.Errorf("error is %q", job.GetError())
	}
}
