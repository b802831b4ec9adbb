package fsm_test

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
)

// serving makes a deployment on host "h" that serves.
func (m *machine) serving(id string) {
	m.Helper()
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: id, App: shopRef(), Host: "h", Instances: 1}}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
	m.release(id, nil)
}

func (m *machine) release(deployment string, fence *deploymentpb.Fence) {
	m.Helper()
	m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "r-" + deployment, App: shopRef(), DeploymentId: deployment, Fence: fence}}))
	m.ok(m.do(&commandpb.ReleaseFinish{Id: "r-" + deployment, Fence: fence}))
}

func TestALostRunnerIsFollowedByAJobThatRestoresTheApp(t *testing.T) {
	const up, deploy, rollback = jobpb.Operation_OPERATION_UP, jobpb.Operation_OPERATION_DEPLOY, jobpb.Operation_OPERATION_ROLLBACK
	begin := func(m *machine) {
		m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d2", App: shopRef(), Host: "h", Instances: 1, Fence: fenceOf("j", 1)}}))
	}
	succeed := func(m *machine) {
		begin(m)
		m.ok(m.do(&commandpb.DeploymentFinish{Id: "d2", Fence: fenceOf("j", 1)}))
	}
	for name, c := range map[string]struct {
		operation jobpb.Operation
		did       func(*machine)
		restores  []string // deployments to start; nil: there is no job
		destroys  []string
	}{
		"building":                     {up, func(*machine) {}, nil, nil},
		"deploying":                    {up, begin, []string{"d1"}, []string{"d2"}},
		"deploying, then destroying":   {up, func(m *machine) { begin(m); m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d2"})) }, []string{"d1"}, nil},
		"deployed, to be released":     {up, succeed, []string{"d1"}, []string{"d2"}},
		"deployed, not to be released": {deploy, succeed, []string{"d1"}, nil},
		"released":                     {up, func(m *machine) { succeed(m); m.release("d2", fenceOf("j", 1)) }, []string{"d2"}, nil},
		"rolling back":                 {rollback, func(*machine) {}, []string{"d1"}, nil},
		"destroying":                   {jobpb.Operation_OPERATION_DESTROY, func(*machine) {}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.serving("d1")
			m.withRunner("r")
			m.running("j", "r", spec(c.operation))
			c.did(m)
			m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("j", 1), Reason: "gone", RestoreId: "next"}))
			next := m.store.Read().Job("next")
			if (next != nil) != (c.restores != nil) {
				t.Fatalf("the next job is %v", next)
			}
			s := next.GetSpec()
			if !slices.Equal(s.GetDeploymentIds(), c.restores) || !slices.Equal(s.GetLost().GetDeploymentIds(), c.destroys) {
				t.Errorf("the next job is %v", next)
			}
			if next != nil && (s.GetTarget().GetHost() != "h" || s.GetLost().GetHost() != "h" || next.GetState() != jobpb.State_STATE_QUEUED) {
				t.Errorf("the next job is %v", next)
			}
		})
	}
}

func TestAnAppIsNotRestoredAfterAnotherRelease(t *testing.T) {
	m := newShop(t)
	m.serving("d1")
	m.withRunner("r")
	m.running("j", "r", spec(jobpb.Operation_OPERATION_ROLLBACK))
	m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("j", 1), Reason: "gone", RestoreId: "next"}))
	m.serving("d2")
	if next := m.store.Read().Job("next"); next.GetState() != jobpb.State_STATE_CANCELED {
		t.Errorf("the job is %v", next)
	}
}

func TestALostRestoreOfAVolumeNamesTheWayOut(t *testing.T) {
	m := newBackedUp(t)
	m.running("j", "r", volumeSpec(jobpb.Operation_OPERATION_VOLUME_RESTORE))
	m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("j", 1), Reason: "gone", RestoreId: "next"}))
	if failure := m.store.Read().Job("j").GetError(); !strings.HasSuffix(failure, "repeat the command") {
		t.Errorf("the job has failed with %q", failure)
	}
}

func TestServersOfTheLastReleaseRestoreNothing(t *testing.T) {
	m := newOldShop(t)
	m.serving("d1")
	m.withRunner("r")
	m.running("j", "r", spec(jobpb.Operation_OPERATION_ROLLBACK))
	m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("j", 1), Reason: "gone", RestoreId: "next"}))
	if next := m.store.Read().Job("next"); next != nil {
		t.Errorf("there is a job %v", next)
	}
}

// TestACommandOnTheHostMayRestoreAnApp attaches runners inside of commands, which otherwise take only jobs that
// name them.
func TestACommandOnTheHostMayRestoreAnApp(t *testing.T) {
	for name, c := range map[string]struct {
		host  string
		token *authpb.Token
		want  bool
	}{
		"here":                     {"h", &authpb.Token{}, true},
		"elsewhere":                {"g", &authpb.Token{}, false},
		"by a viewer":              {"h", &authpb.Token{Role: authpb.Role_ROLE_VIEWER}, false},
		"by others of the project": {"h", &authpb.Token{Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"shop"}}, true},
		"by others":                {"h", &authpb.Token{Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"blog"}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.ok(m.do(&commandpb.ProjectApply{Name: "blog"}))
			m.serving("d1")
			m.withRunner("r")
			m.running("j", "r", spec(jobpb.Operation_OPERATION_ROLLBACK))
			m.ok(m.lead(&commandpb.JobExpire{Fence: fenceOf("j", 1), Reason: "gone", RestoreId: "next"}))
			c.token.Id, c.token.Kind = "t", authpb.TokenKind_TOKEN_KIND_USER
			m.ok(m.do(&commandpb.TokenCreate{Token: c.token}))
			m.ok(m.as(node1, &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
				Id: "cli", Local: true, Host: c.host, TokenId: "t", NodeId: "n1", NodeBoot: "boot1", Generation: 1,
			}}))
			result := m.lead(&commandpb.JobAssign{Id: "next", RunnerId: "cli"})
			if !c.want {
				m.refused(errs.Conflict, result)
				return
			}
			m.ok(result)
		})
	}
}
