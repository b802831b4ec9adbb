package fsm_test

import (
	"slices"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/updatepb"
	"waypoint/errs"
)

func upOfAllApps() *jobpb.Spec {
	return &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default", MaxAttempts: 3}
}

func (m *machine) updateStep(job string, step updatepb.Step) *commandpb.Result {
	m.Helper()
	return m.as(commandpb.JobTokenID(job, 1), &commandpb.UpdateAdvance{Fence: fenceOf(job, 1), Step: step})
}

func (m *machine) heldBy() *updatepb.Update { return m.store.Read().Update("shop", "default") }

// inChange lets the job "update" come as far as its change.
func (m *machine) inChange() *machine {
	m.Helper()
	m.refused(errs.PermissionDenied, m.updateStep("up", updatepb.Step_STEP_BEGIN)) // It is for one app.
	m.failJob("up")
	m.running("update", "new", upOfAllApps())
	m.ok(m.updateStep("update", updatepb.Step_STEP_BEGIN))
	m.refused(errs.Conflict, m.updateStep("update", updatepb.Step_STEP_CHANGE))
	m.ok(m.as(commandpb.JobTokenID("update", 1), m.checkpointBy("update", "before", 1)))
	m.ok(m.updateStep("update", updatepb.Step_STEP_CHANGE))
	return m
}

func TestALostUpdateIsRevertedUntilAUserGivesUp(t *testing.T) {
	m := newStores(t).withCopies("data").inChange()
	m.ok(m.do(&commandpb.JobSubmit{Id: "next", Spec: upOfAllApps()}))
	m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("update", 1), RestoreId: "restore"}))
	for range 5 {
		u, tx := m.heldBy(), m.store.Read()
		if !u.HasFailed() || !tx.Job(u.GetJobId()).GetSpec().Reverts() || tx.Checkpoint("before") == nil {
			t.Fatalf("the update is %v", u)
		}
		m.refused(errs.Conflict, m.lead(&commandpb.JobAssign{Id: "next", RunnerId: "new"}))
		m.ok(m.lead(&commandpb.JobAssign{Id: u.GetJobId(), RunnerId: "new"}))
		m.refused(errs.Conflict, m.updateStep(u.GetJobId(), updatepb.Step_STEP_COMMIT))
		m.failJob(u.GetJobId())
	}
	m.refused(errs.Conflict, m.do(&commandpb.JobCancel{Id: m.heldBy().GetJobId()}))
	m.ok(m.do(&commandpb.JobCancel{Id: m.heldBy().GetJobId(), Force: true}))
	m.ok(m.lead(&commandpb.JobAssign{Id: "next", RunnerId: "new"}))
}

func TestNoUpdateGoesOnAfterATakeoverThatMayHaveDroppedItsWrites(t *testing.T) {
	m := newStores(t).withCopies("data").inChange()
	m.takeOver()
	m.refused(errs.Conflict, m.updateStep("update", updatepb.Step_STEP_COMMIT))
	m.ok(m.updateStep("update", updatepb.Step_STEP_FAIL))
	m.takeOver()
	m.refused(errs.Conflict, m.updateStep("update", updatepb.Step_STEP_RESTART))
	m.ok(m.updateStep("update", updatepb.Step_STEP_FAIL))
	m.ok(m.updateStep("update", updatepb.Step_STEP_RESTART))
}

func TestNoUpdateIsCommittedAfterARebootOfAWriter(t *testing.T) {
	m := newStores(t).withCopies("data").inChange()
	writer := m.store.Read().Machine("a")
	facts := &machinepb.Facts{BootId: "boot2", Store: writer.GetFacts().GetStore()}
	m.ok(m.as(writer.GetTokenId(), &commandpb.MachineReport{Facts: facts}))
	m.refused(errs.Conflict, m.updateStep("update", updatepb.Step_STEP_COMMIT))
}

func TestDataNeverGoesBackAfterAPossibleCommit(t *testing.T) {
	m := newStores(t).withCopies("data").inChange()
	m.ok(m.updateStep("update", updatepb.Step_STEP_COMMIT))
	m.unchanged(m.updateStep("update", updatepb.Step_STEP_FAIL))
	m.failJob("update")
	if u := m.heldBy(); u != nil {
		t.Errorf("a committed update is %v", u)
	}

	m = newStores(t).withCopies("data").inChange()
	m.ok(m.as("", &commandpb.Recover{Epoch: "later", Node: &clusterpb.Node{Id: "n9", Name: "nine"}}))
	if u := m.heldBy(); u != nil {
		t.Errorf("a recovered state has the update %v", u)
	}
}

func TestARevertReturnsWhomURLsAndPortsAdmit(t *testing.T) {
	m := newStores(t)
	m.ok(m.do(m.rangeChange("2222", false)))
	m.publish("d1", shopRef(), tcpPort(2222, "10.0.0.0/8"))
	m.ok(m.do(&commandpb.RulesSet{App: shopRef(), SealedHtpasswd: []byte("sealed")}))
	m.inChange()
	m.publish("d2", shopRef(), tcpPort(2222))
	m.ok(m.do(&commandpb.RulesSet{App: shopRef()}))
	m.ok(m.do(&commandpb.JobCancel{Id: "update"}))
	m.refused(errs.Conflict, m.updateStep("update", updatepb.Step_STEP_COMMIT))
	m.ok(m.updateStep("update", updatepb.Step_STEP_FAIL))
	m.ok(m.updateStep("update", updatepb.Step_STEP_RESTART))
	m.releaseAgain("d1")
	m.ok(m.updateStep("update", updatepb.Step_STEP_END))
	site, claim := m.store.Read().Site(shopRef()), m.store.Read().PortClaim("tcp", 2222)
	if string(site.GetSealedHtpasswd()) != "sealed" || !slices.Equal(claim.GetAllow(), []string{"10.0.0.0/8"}) {
		t.Errorf("the site is %v, and the port %v", site, claim)
	}
}

func TestHaltedAppsRunAgainHoweverTheUpdateEnds(t *testing.T) {
	halt := func(id string) *commandpb.UpdateAdvance {
		return &commandpb.UpdateAdvance{Fence: fenceOf("update", 1), Step: updatepb.Step_STEP_HALT, DeploymentId: id}
	}
	for _, fail := range []func(*machine) *commandpb.Result{
		func(m *machine) *commandpb.Result { return m.updateStep("update", updatepb.Step_STEP_FAIL) },
		func(m *machine) *commandpb.Result {
			return m.lead(&commandpb.JobExpire{Fence: fenceOf("update", 1), RestoreId: "restore"})
		},
	} {
		m := newFollower(t)
		job := m.startAlone("update", upOfAllApps())
		m.refused(errs.Conflict, m.as(job, halt("v1")))
		m.ok(m.updateStep("update", updatepb.Step_STEP_BEGIN))
		m.refused(errs.NotFound, m.as(job, halt("other")))
		m.ok(m.as(job, halt("v1")))
		if got := m.heldBy().GetHalted(); !slices.Equal(got, []string{"v1"}) {
			t.Errorf("halted: %v", got)
		}
		m.ok(fail(m))
		if got := m.heldBy().GetHalted(); len(got) > 0 {
			t.Errorf("still halted: %v", got)
		}
	}
}
