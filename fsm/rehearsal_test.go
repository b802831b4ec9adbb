package fsm_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// stepOf returns the submission of a step by the first attempt of a job from startAlone.
func stepOf(job, id string, step *jobpb.Spec) *commandpb.JobSubmit {
	step = proto.CloneOf(step)
	step.StepOf = fenceOf(job, 1)
	step.Target = &jobpb.Target{RunnerId: "for-" + job}
	return &commandpb.JobSubmit{Id: id, Spec: step}
}

func TestAJobThatRehearsesSubmitsOnlyItsOwnSteps(t *testing.T) {
	m := newFollower(t)
	update := specOfWorkspace(jobpb.Operation_OPERATION_UPDATE)
	whole := jobpb.NewRehearsal(update)
	steps := whole.Steps("rehearsal-1")
	m.refused(errs.PermissionDenied, m.as(m.startAlone("update", update), stepOf("update", "fork", steps.Fork)))
	m.failJob("update")

	job := m.startAlone("whole", whole)
	m.refused(errs.PermissionDenied, m.as(job, stepOf("whole", "early", steps.Deploy)))
	m.refused(errs.Conflict, m.as(job, stepOf("whole", "own", whole.Steps("default").Remove)))
	m.ok(m.as(job, stepOf("whole", "fork", steps.Fork)))
	for _, change := range []func(*jobpb.Spec){
		func(s *jobpb.Spec) { s.Folder = "/etc" },
		func(s *jobpb.Spec) { s.Rehearsal = false },
		func(s *jobpb.Spec) { s.Target = nil },
		func(s *jobpb.Spec) { s.Operation = jobpb.Operation_OPERATION_UP },
	} {
		other := stepOf("whole", "other", steps.Deploy)
		change(other.Spec)
		m.refused(errs.PermissionDenied, m.as(job, other))
	}
	steps.Deploy.Builds = []*jobpb.Build{{App: "web", Image: "wiki:1", Digest: "sha256:2"}}
	m.ok(m.as(job, stepOf("whole", "deploy", steps.Deploy)))

	m.failJob("whole")
	for _, id := range []string{"fork", "deploy"} {
		if step := m.store.Read().Job(id); step.GetState() != jobpb.State_STATE_CANCELED {
			t.Errorf("the step %s has outlasted its job: %v", id, step)
		}
	}
}

func TestUpdatesThatRehearseTakeTurns(t *testing.T) {
	m := newFollower(t)
	first := specOfWorkspace(jobpb.Operation_OPERATION_UPDATE)
	first.RehearseFirst = true
	second := proto.CloneOf(first)
	second.Workspace = "staging"
	m.startAlone("first", first)
	m.ok(m.do(&commandpb.JobSubmit{Id: "second", Spec: second}))
	assign := &commandpb.JobAssign{Id: "second", RunnerId: "for-first"}
	m.refused(errs.Conflict, m.lead(assign))
	m.failJob("first")
	m.ok(m.lead(assign))
}
