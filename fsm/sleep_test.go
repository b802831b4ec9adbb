package fsm_test

import (
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

const (
	awake  = deploymentpb.SleepState_SLEEP_STATE_AWAKE
	idle   = deploymentpb.SleepState_SLEEP_STATE_IDLE
	asleep = deploymentpb.SleepState_SLEEP_STATE_ASLEEP
)

// newCallers has the serving deployments "web" and "api", of which the first calls the second.
func newCallers(t *testing.T) *machine {
	m := newShop(t)
	for _, d := range []*deploymentpb.Deployment{{Id: "api"}, {Id: "web", Uses: []string{"api"}}} {
		d.App = &apppb.Ref{Project: "shop", App: d.GetId(), Workspace: "default"}
		d.Instances = 1
		m.ok(m.do(&commandpb.DeploymentCreate{Deployment: d}))
		m.ok(m.do(&commandpb.DeploymentFinish{Id: d.GetId()}))
		m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: d.GetId(), App: d.GetApp(), DeploymentId: d.GetId()}}))
		m.ok(m.do(&commandpb.ReleaseFinish{Id: d.GetId()}))
	}
	return m
}

// sleepStep is the command of a leader that has just looked at the deployments.
func (m *machine) sleepStep(ids ...string) *commandpb.DeploymentsSleep {
	step := &commandpb.DeploymentsSleep{}
	for _, id := range ids {
		version := m.store.Read().Deployment(id).GetSleep().GetVersion()
		step.Deployments = append(step.Deployments, &commandpb.DeploymentsSleep_Deployment{Id: id, Version: version})
	}
	return step
}

func (m *machine) wantSleep(want deploymentpb.SleepState, ids ...string) {
	m.Helper()
	for _, id := range ids {
		if got := m.store.Read().Deployment(id).GetSleep().GetState(); got != want {
			m.Errorf("deployment %s is in %v, want %v", id, got, want)
		}
	}
}

func TestDeploymentsFallAsleepInTwoStepsAndWakeWithTheirCallees(t *testing.T) {
	m := newCallers(t)
	m.refused(errs.PermissionDenied, m.do(m.sleepStep("web", "api")))
	m.ok(m.lead(m.sleepStep("web", "api")))
	m.wantSleep(idle, "web", "api")
	m.ok(m.lead(m.sleepStep("web", "api")))
	m.wantSleep(asleep, "web", "api")
	m.unchanged(m.lead(m.sleepStep("web", "api")))

	m.pass(time.Minute)
	m.ok(m.as(node1, &commandpb.DeploymentsWake{Ids: []string{"web", "unknown"}}), "web", "api")
	m.wantSleep(awake, "web", "api")
	m.unchanged(m.as(node1, &commandpb.DeploymentsWake{Ids: []string{"web"}}))
}

func TestAWakeAfterTheLeadersLookStopsTheStepOfAllDeployments(t *testing.T) {
	m := newCallers(t)
	m.ok(m.lead(m.sleepStep("web", "api")))
	late := m.sleepStep("api", "web")
	m.ok(m.as(node1, &commandpb.DeploymentsWake{Ids: []string{"web"}}))
	m.ok(m.lead(m.sleepStep("web", "api")))
	m.unchanged(m.lead(late))
	m.wantSleep(idle, "web", "api")
}

func TestEachSleepHasAHigherNumberEvenIfTheClockStandsStill(t *testing.T) {
	m := newCallers(t)
	var last int64
	for range 3 {
		m.ok(m.lead(m.sleepStep("api")))
		m.ok(m.lead(m.sleepStep("api")))
		m.ok(m.as(node1, &commandpb.DeploymentsWake{Ids: []string{"api"}}), "api")
		nap := m.store.Read().Deployment("api").GetSleep().GetNap()
		if nap <= last {
			t.Fatalf("sleep %d follows sleep %d", nap, last)
		}
		last = nap
	}
}
