package jobs_test

import (
	"sync/atomic"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
)

func TestJobsGoToTheMachineOfAStandaloneApp(t *testing.T) {
	b := newShop(t)
	first := b.attachInSwarm("a", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	home := b.attachInSwarm("b", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{
			Id: ids.New(), App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}, Plugin: "docker", Host: "b",
		},
	}})
	b.term(new(atomic.Int64))
	for app, want := range map[string]string{"": home, "web": home, "api": first} {
		job := b.running(b.submitSpec(operation(app, nil)))
		if job.GetRunnerId() != want {
			t.Errorf("the job for %q is on runner %s, want %s", app, job.GetRunnerId(), want)
		}
		b.finish(job)
	}
}
