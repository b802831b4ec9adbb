package fsm_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func swarmSpec(runner, host string) *jobpb.Spec {
	return &jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM, Target: &jobpb.Target{RunnerId: runner, Host: host}}
}

func TestOnlyOneJobAtATimeChangesTheSwarm(t *testing.T) {
	m := newShop(t)
	m.withRunner("r1")
	m.withRunner("r2")
	set := func(job string) *commandpb.Result {
		return m.as(runnerToken, &commandpb.SwarmSet{Fence: fenceOf(job, 1), Sealed: []byte(job)})
	}
	m.refused(errs.StaleAttempt, set("j1"))
	m.running("j1", "r1", swarmSpec("r1", "h"))
	m.ok(m.do(&commandpb.JobSubmit{Id: "j2", Spec: swarmSpec("r2", "h")}))
	m.refused(errs.Conflict, m.lead(&commandpb.JobAssign{Id: "j2", RunnerId: "r2"}))
	m.refused(errs.StaleAttempt, set("j2"))
	m.ok(set("j1"))
	m.running("up", "r1", spec(jobpb.Operation_OPERATION_UP)) // of an app
	m.refused(errs.Invalid, set("up"))
	m.ok(m.do(&commandpb.JobFinish{Fence: fenceOf("j1", 1), State: jobpb.State_STATE_SUCCEEDED}))
	m.refused(errs.StaleAttempt, set("j1"))
	if got := string(m.store.Read().Secret(state.SwarmSecret)); got != "j1" {
		t.Errorf("the record is %q", got)
	}
}

func TestJobAboutTheSwarmNeedsARunnerAndNoProject(t *testing.T) {
	m := newShop(t)
	with := func(change func(*jobpb.Spec)) proto.Message {
		s := swarmSpec("r1", "h")
		change(s)
		return &commandpb.JobSubmit{Id: "j", Spec: s}
	}
	m.refused(errs.Invalid, m.do(with(func(s *jobpb.Spec) { s.Project = "shop" })))
	m.refused(errs.Invalid, m.do(with(func(s *jobpb.Spec) { s.Workspace = "default" })))
	m.refused(errs.Invalid, m.do(with(func(s *jobpb.Spec) { s.Target.RunnerId = "" })))
}

// A runner that starts again has another ID: nobody would ever take the queued job.
func TestJobOfAnEarlierRunnerIsSuperseded(t *testing.T) {
	m := newShop(t)
	for id, s := range map[string]*jobpb.Spec{"same": swarmSpec("r1", "h"), "other": swarmSpec("r2", "elsewhere")} {
		m.ok(m.do(&commandpb.JobSubmit{Id: id, Spec: s}))
	}
	m.ok(m.do(&commandpb.JobSubmit{Id: "next", Spec: swarmSpec("r3", "h"), Supersede: true}))
	tx := m.store.Read()
	if got := tx.Job("same").GetState(); got != jobpb.State_STATE_CANCELED {
		t.Errorf("the job of the earlier runner is %s", got)
	}
	if got := tx.Job("other").GetState(); got != jobpb.State_STATE_QUEUED {
		t.Errorf("the job of the other host is %s", got)
	}
}
