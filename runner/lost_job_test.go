package runner_test

import (
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/wait"
	"waypoint/runner"
)

func TestWhatALostJobHasStoppedRunsAgain(t *testing.T) {
	t.Parallel()
	b := newFixture(t, 1500*time.Millisecond, 1)
	b.project(deployApp)
	p := &single{platform: newPlatform()}
	var connection *cluster
	b.start(func(c *runner.Config) {
		p.on(c)
		connection = c.Client.(*cluster)
	})
	b.up(0)
	lost := func(is bool) {
		b.offline.Store(is)
		connection.dead.Store(is)
	}
	p.lose = func() { lost(true) }
	b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	lost(false)
	var next *jobpb.Job
	wait.For(t, timeout, "the app to be restored", func() bool {
		next = b.Store.Read().Jobs(state.JobFilter{Limit: 1})[0]
		return next.GetSpec().GetLost() != nil && next.GetEndedAt() != nil
	})
	if next.GetState() != jobpb.State_STATE_SUCCEEDED || p.version() != 1 {
		t.Errorf("v%d runs after %v", p.version(), next)
	}
	if left := b.deployments(); len(left) != 1 || left[0].GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
		t.Errorf("deployments are %v", left)
	}
}
