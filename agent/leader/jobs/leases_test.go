package jobs_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/agent/leader/jobs"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// A follower may apply an assignment, and its runner renew the lease, before the
// leader has applied it.
func TestLeaderThatLagsDoesNotRefuseNewAttempts(t *testing.T) {
	b := newBench(t, jobs.Config{})
	b.term(new(atomic.Int64))
	wait.For(t, patience, "the leader", func() bool { return b.jobs.Renew(t.Context(), nil) != nil })
	runner := ids.New()
	id := b.submit(&jobpb.Target{RunnerId: runner})
	ahead := []*nodepb.Renewal{{Fence: &deploymentpb.Fence{JobId: id, Attempt: 1}, RunnerId: runner}}

	short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if granted := b.jobs.Renew(short, ahead); granted != nil {
		t.Errorf("for an attempt that the leader does not have yet it answers %v", granted)
	}
	answer := make(chan []bool, 1)
	go func() { answer <- b.jobs.Renew(t.Context(), ahead) }()
	b.attach("late", func(r *runnerpb.Runner) { r.Id = runner })
	b.running(id)
	if granted := <-answer; len(granted) != 1 || !granted[0] {
		t.Errorf("the renewal got %v", granted)
	}
}

// A runner whose server has died with it still looks attached.
func TestJobThatItsRunnerDoesNotStartGoesToAnother(t *testing.T) {
	t.Parallel()
	b := newBench(t, jobs.Config{Lease: 3 * time.Second, Margin: time.Millisecond})
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "p", Apps: []string{"web"}}})
	dead := b.attach("dead", func(r *runnerpb.Runner) { r.Slots = 8 })
	alive := b.attach("alive", func(r *runnerpb.Runner) { r.Slots = 2 })
	b.term(new(atomic.Int64))
	up := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "p", Workspace: "default"}
	id := b.submitSpec(up)
	if got := b.running(id).GetRunnerId(); got != dead {
		t.Fatalf("the job is with %s, not with the runner that has most slots", got)
	}
	wait.For(t, patience, "the job to move or to end", func() bool { return b.job(id).GetRunnerId() == alive || state.JobEnded(b.job(id)) })
	job := b.job(id)
	if granted := b.jobs.Renew(t.Context(), renewal(job)); !granted[0] {
		t.Fatalf("the job is %v", job)
	}
	next := b.running(b.submit(nil))
	if b.finish(next); next.GetRunnerId() != alive {
		t.Error("the next job goes to the silent runner")
	}
	// This runner has started it, so it is not repeated.
	wait.For(t, patience, "the job to end", func() bool { return state.JobEnded(b.job(id)) })
	if got := b.job(id); got.GetAttempt() != 2 || !strings.HasPrefix(got.GetError(), "lost contact") || strings.Contains(got.GetError(), "runners") {
		t.Errorf("in the end the job is %v", got)
	}
}

func TestJobOfAnEarlierLeaderMayHaveStarted(t *testing.T) {
	t.Parallel()
	b := newBench(t, jobs.Config{Lease: 300 * time.Millisecond, Margin: time.Millisecond})
	runner, id := b.attach("r", nil), b.submitSpec(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP, MaxAttempts: 1})
	_, err := leader{b.Fixture, new(atomic.Int64)}.Apply(t.Context(), &commandpb.Command{
		Kind: &commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: id, RunnerId: runner}},
	})
	must.NoError(t, err)
	b.term(new(atomic.Int64))
	wait.For(t, patience, "the job to end", func() bool { return state.JobEnded(b.job(id)) })
	if got := b.job(id); got.GetAttempt() != 1 {
		t.Errorf("the job was repeated: %v", got)
	}
}
