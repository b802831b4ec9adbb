package runner_test

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/runner"
	"waypoint/runner/plugin"
)

// failedUp runs "up", which must fail, and returns what the user sees.
func (b *fixture) failedUp(keep bool) (job *jobpb.Job, output string) {
	b.Helper()
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.KeepFailed = keep
	id := b.submit(spec)
	job = b.ended(id, jobpb.State_STATE_FAILED)
	return job, b.watch(0, id, nil).text
}

func TestFailedDeploymentIsDestroyed(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	p := newPlatform()
	b.start(p.on("a"))
	b.up(0)
	failures := map[string]func(){
		"v2: no room": func() { p.fail = errors.New("no room") },
		"v3: instance 1 exited with code 3": func() {
			p.fail = nil
			p.status = []plugin.InstanceStatus{{Name: "1", State: plugin.InstanceFailed, Reason: "exited with code 3", Output: "panic: oops\n"}}
		},
	}
	for _, want := range []string{"v2: no room", "v3: instance 1 exited with code 3"} {
		failures[want]()
		job, output := b.failedUp(false)
		if job.GetError() != "deploy web: "+want {
			t.Errorf("error is %q, want %q", job.GetError(), want)
		}
		if !strings.Contains(output, "v1 still serves\n") {
			t.Errorf("%s: the output is\n%s", want, output)
		}
		if left := b.deployments(); len(left) != 1 || left[0].GetSequence() != 1 || p.running() != 1 {
			t.Errorf("%s: deployments are %v, %d run", want, left, p.running())
		}
	}
	job, output := b.failedUp(true)
	if !strings.Contains(output, "last lines of instance 1:\n  | panic: oops\n") || !strings.Contains(output, "waypoint destroy -app=web -deployment=v4") {
		t.Errorf("error is %q, the output is\n%s", job.GetError(), output)
	}
	if left := b.deployments(); len(left) != 2 || left[0].GetStatus() != deploymentpb.Status_STATUS_FAILED || p.running() != 2 {
		t.Errorf("deployments are %v, %d run", left, p.running())
	}
}

// crashing is a platform whose runner loses the deployment as soon as it has begun.
type crashing struct {
	*platform
	recorded func(id string) *deploymentpb.Deployment
	begun    chan []byte
}

func (p *crashing) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	p.begun <- p.recorded(req.ID).GetData()
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestPlanIsRecordedBeforeAnythingIsMade(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	p := &crashing{platform: newPlatform(), begun: make(chan []byte, 1), recorded: func(id string) *deploymentpb.Deployment {
		return b.Store.Read().Deployment(id)
	}}
	_, stop := b.start(func(c *runner.Config) { c.Plugins.Platforms["test"] = p })
	b.submit(b.spec(jobpb.Operation_OPERATION_UP))
	select {
	case data := <-p.begun:
		if string(data) != "planned" {
			t.Errorf("the recorded data is %q", data)
		}
	case <-time.After(wait.Scaled(timeout)):
		t.Fatal("the deployment has not begun")
	}
	stop()
}

// balancer is a releaser that makes something which outlives deployments.
type balancer struct{ made map[string]bool }

func (l balancer) Release(_ context.Context, req *plugin.ReleaseRequest) (*plugin.Released, error) {
	l.made[req.App.Name] = true
	return &plugin.Released{Data: []byte(req.App.Name)}, nil
}

func (l balancer) DestroyRelease(_ context.Context, req *plugin.DestroyReleaseRequest) error {
	delete(l.made, string(req.Data))
	return nil
}

func TestReleaseIsDestroyedWithTheLastDeployment(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp + "\n  release {\n    use \"test\" {}\n  }")
	l := balancer{made: map[string]bool{}}
	b.start(func(c *runner.Config) {
		newPlatform().on("a")(c)
		c.Plugins.Releasers["test"] = l
	})
	b.up(0)
	b.up(0)
	for _, made := range []bool{true, false} {
		spec := b.spec(jobpb.Operation_OPERATION_DESTROY)
		spec.DeploymentIds = []string{b.deployments()[0].GetId()}
		b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
		if l.made["web"] != made {
			t.Errorf("with %d deployments left, the release exists: %v", len(b.deployments()), l.made["web"])
		}
	}
}

func TestMistakesInPluginBodiesAreFoundBeforeTheBuild(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.start(func(c *runner.Config) {
		c.Plugins.Builders["test"] = builder(func(context.Context, *plugin.BuildRequest) error {
			t.Error("something was built")
			return nil
		})
	})
	for stage, want := range map[string]string{
		"deploy {\n use \"nop\" {}\n}":                       `waypoint.hcl:7,6: unknown platform "nop": did you mean "noop"?`,
		"release {\n use \"noop\" {\n  instances = 1\n }\n}": `waypoint.hcl:8,3: Unsupported argument: An argument named "instances" is not expected here.`,
	} {
		b.project("build {\n use \"test\" {}\n}\n" + stage)
		job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
		if !strings.Contains(job.GetError(), want) {
			t.Errorf("error is %q, want %q", job.GetError(), want)
		}
	}
}

func TestPlatformLearnsWhereTheReleasedVersionListens(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project(deployApp)
	c := newCloud(b)
	b.start(c.on)
	b.up(0)
	want := plugin.Serving{ID: b.deployments()[0].GetId(), Sequence: 1, Port: 3000}
	if b.up(0); !reflect.DeepEqual(c.serving, want) {
		t.Errorf("it has learned %+v, not %+v", c.serving, want)
	}
}

func TestDeploymentNoticesInstancesThatBecomeReady(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{"by a watch": nil, "on a node of release 0.1": errs.New(errs.PermissionDenied, "only for users")} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, 15*time.Second, 1)
			b.project(deployApp)
			c := newCloud(b)
			c.late = true
			var looks atomic.Int32
			b.start(func(config *runner.Config) {
				c.on(config)
				config.Plugins.Platforms["test"] = struct{ plugin.Platform }{c} // without a status to poll
				config.Client.(*cluster).before = func(method string) error {
					switch method {
					case deploymentpb.DeploymentService_ListInstances_FullMethodName:
						looks.Add(1)
					case deploymentpb.WatchService_Watch_FullMethodName:
						return refusal
					}
					return nil
				}
			})
			id := b.submit(b.spec(jobpb.Operation_OPERATION_UP))
			wait.For(t, timeout, "a second look", func() bool { return looks.Load() >= 2 })
			<-time.After(500 * time.Millisecond) // in which nothing changes
			if n := looks.Load(); refusal == nil && n != 2 {
				t.Errorf("the runner has looked %d times", n)
			}
			_ = c.Scale(t.Context(), &plugin.ScaleRequest{Deployment: plugin.Deployment{ID: b.deployments()[0].GetId()}, Instances: 1})
			wait.Within(t, protocol.Heartbeat/2, "the job to succeed", func() bool { return b.job(id).GetState() == jobpb.State_STATE_SUCCEEDED })
		})
	}
}
