package sim

import (
	"strings"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows package runner/rehearsal.

func runRehearsal(p *process, s *site) {
	runJob(p, jobpb.NewRehearsal(s.spec(jobpb.Operation_OPERATION_UP)))
}

func rehearse(a *attempt) {
	fork := jobpb.RehearsalPrefix + strings.ToLower(a.job.GetId())
	steps := a.spec.Steps(fork)
	err := try(func() {
		runStep(a, steps.Fork)
		runStep(a, steps.Deploy)
	})
	if a.tx.Fork(project, fork) != nil {
		_ = try(func() { runStep(a, steps.Remove) }) // The leader removes what is left.
	}
	check(err)
}

func runStep(a *attempt, step *jobpb.Spec) {
	id := ids.New()
	step.StepOf = a.fence
	step.Target = &jobpb.Target{RunnerId: a.job.GetRunnerId()}
	a.call(&commandpb.JobSubmit{Id: id, Spec: step})
	a.await("the step", patience, func() bool { return state.JobEnded(a.tx.Job(id)) })
	if ended := a.tx.Job(id); ended.GetState() != jobpb.State_STATE_SUCCEEDED {
		fail("step %s: %s", id, ended.GetError())
	}
}
