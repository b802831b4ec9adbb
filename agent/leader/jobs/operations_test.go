package jobs_test

import (
	"sync/atomic"
	"testing"

	"waypoint/agent/leader/jobs"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
)

// operation returns an operation on an app, or on all apps of the project.
func operation(app string, target *jobpb.Target) *jobpb.Spec {
	return &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_UP, Project: "shop", App: app, Workspace: "default", Target: target,
	}
}

func newShop(t *testing.T) *bench {
	b := newBench(t, jobs.Config{})
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "api"}}})
	return b
}

func (b *bench) mustBeQueued(id string) {
	b.Helper()
	if got := b.job(id).GetState(); got != jobpb.State_STATE_QUEUED {
		b.Errorf("job %s is %s", id, got)
	}
}

func TestOperationsOnAnAppRunInOrder(t *testing.T) {
	b := newShop(t)
	b.attach("r", func(r *runnerpb.Runner) { r.Slots = 10 })
	elsewhere := b.submitSpec(operation("web", &jobpb.Target{Host: "elsewhere"})) // holds up nobody
	first, all, last := b.submitSpec(operation("web", nil)), b.submitSpec(operation("", nil)), b.submitSpec(operation("api", nil))
	b.term(new(atomic.Int64))
	running := b.running(first)
	b.running(b.submit(nil)) // the leader has looked at all jobs by now
	b.mustBeQueued(all)
	b.mustBeQueued(last) // its app is free, but an older job needs it
	b.finish(running)
	running = b.running(all)
	b.running(b.submit(nil))
	b.mustBeQueued(last)
	b.finish(running)
	b.running(last)
	b.mustBeQueued(elsewhere)
}

func TestQueuedOperationSaysWhichJobItIsWaitingFor(t *testing.T) {
	b := newShop(t)
	local := b.attach("cli@laptop", func(r *runnerpb.Runner) { r.Local, r.Host = true, "laptop" })
	waiting := func(id, want string) {
		t.Helper()
		if got := jobs.Waiting(b.Store.Read(), b.job(id)); got != want {
			t.Errorf("job %s is %q, want %q", id, got, want)
		}
	}
	alice, _ := b.Token(authpb.TokenKind_TOKEN_KIND_USER, "alice")
	first := ids.New()
	if _, err := b.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: alice.GetId(), Kind: &commandpb.Command_JobSubmit{
		JobSubmit: &commandpb.JobSubmit{Id: first, Spec: operation("web", &jobpb.Target{RunnerId: local})},
	}}); err != nil {
		t.Fatal(err)
	}
	second := b.submitSpec(operation("", nil))
	waiting(first, "")
	waiting(second, "waiting for a runner to connect")
	b.attach("r", nil)
	want := "waiting for job " + first + " to end (up web, started by alice on laptop)"
	waiting(second, want)
	b.term(new(atomic.Int64))
	running := b.running(first)
	waiting(second, want)
	third := b.submitSpec(operation("api", nil))
	waiting(third, "waiting for job "+second+" to end (up)")
	b.finish(running)
	b.running(second)
	waiting(third, "waiting for job "+second+" to end (up)")
}
