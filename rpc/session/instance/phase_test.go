package instance_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/session/instance"
	"waypoint/test/sessiontest"
)

// checker returns the result of checks that a test has set.
type checker struct {
	result atomic.Pointer[error] // nil: passed
	calls  atomic.Int32
}

func (c *checker) set(err error) { c.result.Store(&err) }

func (c *checker) use(cfg *sessiontest.Config) {
	cfg.WorkerDelay = time.Millisecond
	cfg.Check = func(context.Context, *deploymentpb.Instance, *deploymentpb.Service) error {
		c.calls.Add(1)
		if err := c.result.Load(); err != nil {
			return *err
		}
		return nil
	}
}

func waitPhase(t *testing.T, f *rpctest.Fixture, id string, want deploymentpb.Phase) *deploymentpb.Instance {
	t.Helper()
	wait.For(t, patience, "instance to be "+want.String(), func() bool { return rowOf(f, id).GetPhase() == want })
	return rowOf(f, id)
}

func sendChild(e *sessiontest.Entrypoint, child *entrypointpb.ChildState) {
	e.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Child{Child: child}})
}

func TestPhaseFollowsTheChild(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	var c checker
	c.set(&instance.NotReadyError{Reason: "connection refused"})
	n := sessiontest.NewNode(t, f, c.use)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1, Port: 20001}})
	e.Welcome()
	wait.For(t, patience, "a second check", func() bool { return c.calls.Load() > 1 })
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_STARTING); row.GetPort() != 20001 {
		t.Errorf("row %v", row)
	}
	c.set(nil)
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)

	sendChild(e, &entrypointpb.ChildState{Starts: 1, Exited: true, ExitCode: 3, Restarting: true})
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_RESTARTING); row.GetPhaseReason() != "exited with code 3" || row.GetLastExitCode() != 3 {
		t.Errorf("row %v", row)
	}
	sendChild(e, &entrypointpb.ChildState{Pid: 8, Starts: 2, Port: 20002, ExitCode: 3})
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY); row.GetPort() != 20002 || row.GetPhaseReason() != "" {
		t.Errorf("row %v", row)
	}
	e.Goodbye(0)
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_UNSPECIFIED)
}

func TestFailedHealthChecksMakeAnInstanceUnready(t *testing.T) {
	t.Parallel()
	f := rpctest.New(t)
	_, token := sessiontest.DeployService(f, &deploymentpb.Service{
		Health: &deploymentpb.HealthCheck{Http: "/healthz", Interval: durationpb.New(time.Millisecond)},
	})
	var c checker
	n := sessiontest.NewNode(t, f, c.use)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1}})
	e.Welcome()
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)

	c.set(errors.New("the instance cannot be reached"))
	before := c.calls.Load()
	wait.For(t, patience, "more checks", func() bool { return c.calls.Load() > before+3 })
	if row := rowOf(f, e.ID); row.GetPhase() != deploymentpb.Phase_PHASE_READY {
		t.Errorf("checks that could not be made changed the phase to %v", row.GetPhase())
	}
	c.set(&instance.NotReadyError{Reason: "GET /healthz: status 503"})
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_UNREADY); row.GetPhaseReason() != "GET /healthz: status 503" {
		t.Errorf("row %v", row)
	}
	c.set(nil)
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)
}

func TestAppThatStopsListeningIsUnready(t *testing.T) {
	t.Parallel()
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	var c checker
	probes := make(chan func(string))
	n := sessiontest.NewNode(t, f, func(cfg *sessiontest.Config) {
		c.use(cfg)
		cfg.ProbeEvery = time.Millisecond
		cfg.Probe = func(_ string, refused func(string)) error {
			select {
			case probes <- refused:
			case <-t.Context().Done():
			}
			return nil
		}
	})
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1}})
	e.Welcome()
	<-probes
	checks := c.calls.Load()
	refused := <-probes
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY); c.calls.Load() != checks {
		t.Errorf("a ready instance is checked, not only probed: %v", row)
	}
	c.set(&instance.NotReadyError{Reason: "connection refused"})
	refused("connection refused")
	if row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_UNREADY); row.GetPhaseReason() != "connection refused" {
		t.Errorf("row %v", row)
	}
	c.set(nil)
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)
	<-probes
}

func TestAppThatOpensNoPortInTimeIsUnready(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.DeployService(f, &deploymentpb.Service{StartTimeout: durationpb.New(time.Millisecond)})
	var c checker
	c.set(&instance.NotReadyError{Reason: "connection refused"})
	n := sessiontest.NewNode(t, f, c.use)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1, Port: 20001}})
	e.Welcome()
	row := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_UNREADY)
	if reason := row.GetPhaseReason(); !strings.Contains(reason, "20001") || !strings.Contains(reason, "url { enabled = false }") {
		t.Errorf("reason %q", reason)
	}
}

func TestWorkerIsReadyWithoutACheck(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.DeployService(f, &deploymentpb.Service{Worker: true})
	var c checker
	n := sessiontest.NewNode(t, f, c.use)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1}})
	e.Welcome()
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)
	if c.calls.Load() != 0 {
		t.Error("it was checked")
	}
}

func TestPhaseSurvivesAMoveToAnotherNode(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	var first, second checker
	second.set(&instance.NotReadyError{Reason: "connection refused"})
	a, b := sessiontest.NewNode(t, f, first.use), sessiontest.NewNode(t, f, second.use)
	child := &entrypointpb.ChildState{Pid: 7, Starts: 1}
	e := sessiontest.Attach(t, a.Server.Dial(token), &entrypointpb.Hello{Child: child})
	e.Welcome()
	since := waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY).GetPhaseSince().AsTime()
	a.Stop()
	e = sessiontest.Attach(t, b.Server.Dial(token), &entrypointpb.Hello{InstanceId: e.ID, Generation: 2, Child: child})
	e.Welcome()
	wait.For(t, patience, "generation 2 to be recorded", func() bool { return rowOf(f, e.ID).GetGeneration() == 2 })
	if row := rowOf(f, e.ID); row.GetPhase() != deploymentpb.Phase_PHASE_READY || !row.GetPhaseSince().AsTime().Equal(since) {
		t.Errorf("row %v", row)
	}
}

func TestRetriesKeepAnInstanceReadyAtTheirInterval(t *testing.T) {
	t.Parallel()
	const retries = 50 // With a second between them, these would outlast the test's patience.
	f := rpctest.New(t)
	_, token := sessiontest.DeployService(f, &deploymentpb.Service{
		Health: &deploymentpb.HealthCheck{Http: "/healthz", Interval: durationpb.New(time.Millisecond), Retries: retries},
	})
	var c checker
	n := sessiontest.NewNode(t, f, c.use)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1}})
	e.Welcome()
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)

	before := c.calls.Load()
	c.set(&instance.NotReadyError{Reason: "GET /healthz: status 503"})
	waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_UNREADY)
	if checks := c.calls.Load() - before; checks < retries-1 {
		t.Errorf("it is unready after %d checks, want %d", checks, retries)
	}
}

func TestEachHungInstanceGetsItsTurnToRestart(t *testing.T) {
	t.Parallel()
	f := rpctest.New(t)
	_, token := sessiontest.DeployService(f, &deploymentpb.Service{
		Health: &deploymentpb.HealthCheck{Http: "/healthz", Interval: durationpb.New(time.Millisecond)},
	})
	var c checker
	n := sessiontest.NewNode(t, f, func(cfg *sessiontest.Config) {
		c.use(cfg)
		cfg.HungAfter = 2 * time.Second
	})
	var both []*sessiontest.Entrypoint
	for range 2 {
		e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: &entrypointpb.ChildState{Pid: 7, Starts: 1}})
		e.Welcome()
		e.Config()
		waitPhase(t, f, e.ID, deploymentpb.Phase_PHASE_READY)
		both = append(both, e)
	}

	c.set(&instance.NotReadyError{Reason: "GET /healthz: no response", IsSilent: true})
	for _, e := range both {
		if order := e.Recv().GetRestart(); !order.GetHung() || order.GetStarts() != 1 {
			t.Errorf("the order is %v, want the restart of the hung first child", order)
		}
	}
}
