package command

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

const restartMethod = "waypoint.deployment.InstanceService/Restart"

// restarting makes the cluster restart one more instance of a deployment whenever
// somebody lists them after the request.
func restarting(w *testEnv, d *deploymentpb.Deployment, instances int) {
	var mu sync.Mutex
	done := -1 // no restart was requested
	w.cluster.answers[deployments+"ListInstances"] = func(context.Context, proto.Message) (proto.Message, error) {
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
	w.cluster.answers[restartMethod] = func(context.Context, proto.Message) (proto.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		done = instances - 1
		return &deploymentpb.RestartResponse{Deployment: d}, nil
	}
}

func TestRestartWaitsForTheServingInstances(t *testing.T) {
	w := newTestEnv(t)
	w.project("shop", "web")
	serving := &deploymentpb.Deployment{Id: idA, App: web(), Sequence: 2, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	newest := &deploymentpb.Deployment{Id: idB, App: web(), Sequence: 3, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	w.cluster.answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Deployment: serving}}})
	requested := func() string {
		return w.cluster.request(restartMethod).(*deploymentpb.RestartRequest).GetDeploymentId()
	}
	restarting(w, serving, 3)
	w.prints(`
shop/web v2: 2 of 3 instances restarted
shop/web v2: 3 of 3 instances restarted
`, "restart")
	if got := requested(); got != idA {
		t.Errorf("restarted %s", got)
	}

	w.cluster.answer(deployments+"GetDeployment", &deploymentpb.GetDeploymentResponse{Deployment: newest})
	restarting(w, newest, 1)
	w.prints("", "restart", "-deployment="+idB, "-detach")
	if got := requested(); got != idB {
		t.Errorf("restarted %s", got)
	}
	w.cluster.refuse(restartMethod, errs.Conflict, "v3 is destroyed")
	w.fails(codeFailed, "restart shop/web: v3 is destroyed", "restart", "-deployment="+idB)
	w.cluster.answer(deployments+"Status", &deploymentpb.StatusResponse{})
	w.fails(codeFailed, "shop has no deployment", "restart")
}

// away adds instances of a machine that is lost to the answers.
func away(w *testEnv, hosts ...string) {
	list := w.cluster.answers[deployments+"ListInstances"]
	w.cluster.answers[deployments+"ListInstances"] = func(ctx context.Context, req proto.Message) (proto.Message, error) {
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
	w.project("shop", "web")
	now := testTime
	w.Now = func() time.Time { now = now.Add(restartAway / 2); return now }
	serving := &deploymentpb.Deployment{Id: idA, App: web(), Sequence: 2, Entrypoint: true, Status: deploymentpb.Status_STATUS_SUCCEEDED}
	w.cluster.answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Deployment: serving}}})
	restarting(w, serving, 2)
	away(w, "n3")
	w.prints(`
shop/web v2: 1 of 3 instances restarted
shop/web v2: 2 of 3 instances restarted
shop/web v2: 2 of 2 instances restarted
left out: instance OF-N3 on n3, which is lost; it restarts if it comes back
`, "restart")

	restarting(w, serving, 0)
	away(w, "n2", "n3")
	w.fails(codeFailed, "no instance of shop/web v2 is connected", "restart")
}
