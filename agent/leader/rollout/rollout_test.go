package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader/rollout"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/sessiontest"
)

const (
	timeout  = 20 * time.Second
	isExited = deploymentpb.InstanceState_INSTANCE_STATE_EXITED
)

// fixture is a state with a leader.
type fixture struct {
	*rpctest.Fixture
	*testing.T
	deployment string
	log        *wait.Buffer

	mu      sync.Mutex
	refuse  int // how many commands fail first
	grants  int // commands that were tried
	largest int // grants in one of them
}

func newFixture(t *testing.T) *fixture {
	b := &fixture{Fixture: rpctest.New(t), T: t, log: &wait.Buffer{}}
	b.deployment, _ = sessiontest.Deploy(b.Fixture)
	b.OnApply(func(cmd *commandpb.Command) error {
		if cmd.GetRestartGrant() == nil {
			return nil
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.grants++
		b.largest = max(b.largest, len(cmd.GetRestartGrant().GetInstances()))
		if b.refuse--; b.refuse >= 0 {
			return errs.New(errs.Unavailable, "no quorum")
		}
		return nil
	})
	return b
}

// lead runs the task until the returned function or the test's end.
func (b *fixture) lead() (stop func()) {
	task := rollout.New(rollout.Config{
		Store: b.Store, Logger: hclog.New(&hclog.LoggerOptions{Output: b.log}),
		Timing: rollout.Timing{MinHealthy: 50 * time.Millisecond, Canary: 100 * time.Millisecond, Deadline: timeout},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := task.Run(ctx, b.Leader()); !errors.Is(err, context.Canceled) {
			b.Errorf("run: %v", err)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	b.Cleanup(stop)
	return stop
}

// attach adds an instance whose child runs with "old".
func (b *fixture) attach(wanted string) string {
	id := ids.New()
	b.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: id, DeploymentId: b.deployment, NodeId: b.NodeID, NodeBoot: b.BootID, Generation: 1,
		ChildPid: 7, ChildStarts: 1, ChildConfig: []byte("old"), RestartWanted: []byte(wanted),
		Phase: deploymentpb.Phase_PHASE_READY,
	}}})
	return id
}

func (b *fixture) update(id string, change func(*commandpb.InstanceUpdate)) {
	row := b.Store.Read().Instance(id)
	u := &commandpb.InstanceUpdate{Id: id, NodeId: row.GetNodeId(), NodeBoot: row.GetNodeBoot(), Generation: row.GetGeneration(),
		ChildPid: row.GetChildPid(), ChildStarts: row.GetChildStarts(), ChildConfig: row.GetChildConfig(), RestartWanted: row.GetRestartWanted(), Phase: row.GetPhase()}
	change(u)
	b.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: u})
}

// restart does what an instance does with a restart grant.
func (b *fixture) restart(id string) {
	b.update(id, func(u *commandpb.InstanceUpdate) { u.ChildPid = 0 })
	b.update(id, func(u *commandpb.InstanceUpdate) {
		u.ChildPid, u.ChildConfig, u.RestartWanted = 9, u.RestartWanted, nil
		u.ChildStarts++
	})
}

func (b *fixture) end(id string) {
	b.update(id, func(u *commandpb.InstanceUpdate) { u.State = isExited })
}

// due returns the instances that have an unused grant.
func (b *fixture) due() []*deploymentpb.Instance { return b.Store.Read().InstancesToRestart(b.NodeID) }

func (b *fixture) waitDue(n int) []*deploymentpb.Instance {
	b.Helper()
	wait.For(b.T, timeout, fmt.Sprintf("%d grants", n), func() bool { return len(b.due()) == n })
	return b.due()
}

func (b *fixture) tried() (grants, largest int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.grants, b.largest
}

func TestShareOfInstancesRestartsAtATime(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.lead()
	for range 8 {
		b.attach("new")
	}
	for range 4 {
		for _, i := range b.waitDue(2) {
			b.restart(i.GetId())
		}
	}
	for _, i := range b.Store.Read().InstancesOfDeployment(b.deployment) {
		if i.GetChildStarts() != 2 || string(i.GetChildConfig()) != "new" {
			t.Errorf("instance %v", i)
		}
	}
	if got := strings.Count(b.log.String(), "rolling restart started"); got != 1 {
		t.Errorf("the start is logged %d times", got)
	}
}

func TestSingleInstanceRestartsAtOnce(t *testing.T) {
	b := newFixture(t)
	b.lead()
	b.end(b.attach(""))  // others have exited
	only := b.attach("") // and this one has just started
	b.update(only, func(u *commandpb.InstanceUpdate) { u.RestartWanted = []byte("new") })
	b.waitDue(1)
	b.restart(only)
	b.update(only, func(u *commandpb.InstanceUpdate) { u.RestartWanted = []byte("newer") })
	b.waitDue(1)
}

func TestPolicyLimitsUnavailableInstances(t *testing.T) {
	b := newFixture(t)
	b.Do(&commandpb.Command_ConfigPolicySet{ConfigPolicySet: &commandpb.ConfigPolicySet{
		Project: "shop", App: "web", Policy: policyOf("3"),
	}})
	for range 5 {
		b.attach("new")
	}
	b.lead()
	b.waitDue(3)
}

func TestNextLeaderContinues(t *testing.T) {
	b := newFixture(t)
	stop := b.lead()
	for range 4 {
		b.attach("new")
	}
	first := b.waitDue(1)[0].GetId()
	stop()
	b.update(first, func(u *commandpb.InstanceUpdate) { u.ChildPid = 0 })
	b.lead()
	grants, _ := b.tried()
	b.attach("new") // wakes the task
	if got := b.waitDue(1)[0].GetId(); got != first {
		t.Errorf("%s has a grant while %s is using one", got, first)
	}
	b.restart(first)
	b.waitDue(1)
	if got, _ := b.tried(); got != grants+1 {
		t.Errorf("%d commands, want one more than %d", got, grants)
	}
}

func TestRolloutStopsWhenInstancesDoNotComeBack(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.lead()
	for range 8 {
		b.attach("bad")
	}
	for _, i := range b.waitDue(2) {
		b.restart(i.GetId())
		b.end(i.GetId())
	}
	wait.For(t, timeout, "the stop to be logged", func() bool { return strings.Count(b.log.String(), "did not come back") == 1 })
	left := 0
	for _, i := range b.Store.Read().Instances(nil, b.deployment, false) {
		left++
		b.update(i.GetId(), func(u *commandpb.InstanceUpdate) { u.RestartWanted = []byte("good") })
	}
	if left != 6 {
		t.Fatalf("%d instances are left", left)
	}
	for range 6 {
		b.restart(b.waitDue(1)[0].GetId())
	}
	if got := strings.Count(b.log.String(), "did not come back"); got != 1 {
		t.Errorf("the stop is logged %d times", got)
	}
}

func TestFailedGrantIsRetried(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.refuse = 1
	b.lead()
	b.attach("new")
	b.waitDue(1)
	if got := strings.Count(b.log.String(), "cannot grant restarts"); got != 1 {
		t.Errorf("the failure is logged %d times", got)
	}
}

func TestInstancesOfDestroyedDeploymentsGetNoGrant(t *testing.T) {
	b := newFixture(t)
	b.attach("new")
	b.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: b.deployment}})
	gone := b.deployment
	b.deployment, _ = sessiontest.Deploy(b.Fixture)
	b.attach("new")
	b.lead()
	b.waitDue(1)
	if got := b.due()[0].GetDeploymentId(); got == gone {
		t.Error("an instance of a destroyed deployment has a grant")
	}
}

func TestManyGrantsAreSplitIntoCommands(t *testing.T) {
	b := newFixture(t)
	b.Do(&commandpb.Command_ConfigPolicySet{ConfigPolicySet: &commandpb.ConfigPolicySet{
		Project: "shop", App: "web", Policy: policyOf("100%"),
	}})
	for range 1500 {
		b.attach("new")
	}
	b.lead()
	b.waitDue(1500)
	if grants, largest := b.tried(); grants < 2 || largest > 1000 {
		t.Errorf("%d commands, the largest with %d grants", grants, largest)
	}
}

func policyOf(max string) *configpb.Policy { return &configpb.Policy{MaxUnavailable: max} }
