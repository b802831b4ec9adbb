package command

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

const restartMethod = "waypoint.deployment.InstanceService/Restart"

// restarting makes the cluster restart one more instance of a deployment whenever
// somebody lists them after the request.
func restarting(w *clitest.Fixture, d *deploymentpb.Deployment, instances int) {
	var mu sync.Mutex
	done := -1 // no restart was requested
	w.Cluster.Answers[deployments+"ListInstances"] = func(context.Context, proto.Message) (proto.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		reply := &deploymentpb.ListInstancesResponse{}
		for n := range instances {
			i := &deploymentpb.Instance{
				Id: string(rune('a' + n)), State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, ChildStarts: 1,
				Phase: deploymentpb.Phase_PHASE_READY,
			}
			if n < done {
				i.ChildStarts = 2
			}
			reply.Instances = append(reply.Instances, i)
		}
		if done >= 0 {
			done++
		}
		return reply, nil
	}
	w.Cluster.Answers[restartMethod] = func(context.Context, proto.Message) (proto.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		done = instances - 1
		return &deploymentpb.RestartResponse{Deployment: d}, nil
	}
}

func TestRestartWaitsForTheServingInstances(t *testing.T) {
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	serving := &deploymentpb.Deployment{Id: idA, App: web(), Sequence: 2, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	newest := &deploymentpb.Deployment{Id: idB, App: web(), Sequence: 3, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Deployment: serving}}})
	requested := func() string {
		return w.Cluster.Request(restartMethod).(*deploymentpb.RestartRequest).GetDeploymentId()
	}
	restarting(w, serving, 3)
	w.Prints(`
shop/web v2: 2 of 3 instances restarted
shop/web v2: 3 of 3 instances restarted
`, "restart")
	if got := requested(); got != idA {
		t.Errorf("restarted %s", got)
	}

	w.Cluster.Answer(deployments+"GetDeployment", &deploymentpb.GetDeploymentResponse{Deployment: newest})
	restarting(w, newest, 1)
	w.Prints("", "restart", "-deployment="+idB, "-detach")
	if got := requested(); got != idB {
		t.Errorf("restarted %s", got)
	}
	w.Cluster.Refuse(restartMethod, errs.Conflict, "v3 is destroyed")
	w.Fails(cli.ExitFailure, "restart shop/web: v3 is destroyed", "restart", "-deployment="+idB)
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{})
	w.Fails(cli.ExitFailure, "shop has no deployment", "restart")
}

// away adds instances of a machine that is lost to the answers.
func away(w *clitest.Fixture, hosts ...string) {
	list := w.Cluster.Answers[deployments+"ListInstances"]
	w.Cluster.Answers[deployments+"ListInstances"] = func(ctx context.Context, req proto.Message) (proto.Message, error) {
		reply, err := list(ctx, req)
		for _, host := range hosts {
			all := reply.(*deploymentpb.ListInstancesResponse)
			all.Instances = append(all.Instances, &deploymentpb.Instance{
				Id: "of-" + host, Host: host, State: deploymentpb.InstanceState_INSTANCE_STATE_LOST, ChildStarts: 1, Phase: deploymentpb.Phase_PHASE_READY,
			})
		}
		return reply, err
	}
}

func TestRestartDoesNotWaitForLostInstances(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	now := clitest.Now
	w.Now = func() time.Time { now = now.Add(restartAway / 2); return now }
	serving := &deploymentpb.Deployment{Id: idA, App: web(), Sequence: 2, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Deployment: serving}}})
	restarting(w, serving, 2)
	away(w, "n3")
	w.Prints(`
shop/web v2: 1 of 3 instances restarted
shop/web v2: 2 of 3 instances restarted
shop/web v2: 2 of 2 instances restarted
left out: instance OF-N3 on n3, which is lost; it restarts if it comes back
`, "restart")

	restarting(w, serving, 0)
	away(w, "n2", "n3")
	w.Fails(cli.ExitFailure, "no instance of shop/web v2 is connected", "restart")
}
