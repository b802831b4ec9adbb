package swarm

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/test/must"
)

// afterElection is a manager whose swarm has lost its leader n1, which was replaced by another machine of that name.
type afterElection struct {
	Engine
	declaredDownAt time.Time
}

func (e afterElection) State(context.Context) (*State, error) {
	down := !time.Now().Before(e.declaredDownAt)
	return &State{Manager: true, Nodes: []Node{
		{ID: "former", Host: "n1", Down: down, Unknown: !down},
		{ID: "new", Host: "n1", Ready: true},
	}}, nil
}

func TestRemovalWaitsForANewLeaderToDeclareTheMachineDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		engine := afterElection{declaredDownAt: time.Now().Add(33 * time.Second)}
		must.NoError(t, awaitKnown(t.Context(), engine, "n1", &output))
		state, err := engine.State(t.Context())
		must.NoError(t, err)
		lost, err := lostNodes(state, "n1")
		if err != nil || len(lost) != 1 || lost[0].ID != "former" {
			t.Errorf("the lost nodes are %+v, %v", lost, err)
		}
		if want := "waiting until the swarm knows whether n1 is down\n"; output.String() != want {
			t.Errorf("the output is %q, want %q", &output, want)
		}
	})
}

func TestRemovalRefusesAMachineThatStaysUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := afterElection{declaredDownAt: time.Now().Add(time.Hour)}
		must.NoError(t, awaitKnown(t.Context(), engine, "n1", &strings.Builder{}))
		state, err := engine.State(t.Context())
		must.NoError(t, err)
		if lost, err := lostNodes(state, "n1"); !errs.Is(err, errs.Conflict) {
			t.Errorf("the lost nodes are %+v, %v", lost, err)
		}
	})
}

// justLeft is a manager whose swarm takes n1 for ready until a certain time.
type justLeft struct {
	Engine
	downAt time.Time
}

func (e justLeft) State(context.Context) (*State, error) {
	down := !time.Now().Before(e.downAt)
	return &State{Manager: true, Nodes: []Node{{ID: "former", Host: "n1", Down: down, Ready: !down}}}, nil
}

func TestExpellingWaitsUntilTheMachineIsDownOrUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := justLeft{downAt: time.Now().Add(15 * time.Second)}
		known, err := awaitDown(t.Context(), engine, "n2", &strings.Builder{})
		if known || err != nil || !time.Now().Before(engine.downAt) {
			t.Errorf("a machine that the swarm does not have: known %v, %v", known, err)
		}
		known, err = awaitDown(t.Context(), engine, "n1", &strings.Builder{})
		if !known || err != nil || !time.Now().Equal(engine.downAt) {
			t.Errorf("known %v, %v, %s before the machine is down", known, err, time.Until(engine.downAt))
		}
	})
}

func TestALostManagerOutsideOfTheRaftGroupIsNoManager(t *testing.T) {
	unreachable := &swarm.ManagerStatus{Reachability: swarm.ReachabilityUnreachable}
	for _, c := range []struct {
		name  string
		state swarm.NodeState
		raft  *swarm.ManagerStatus
		want  bool
	}{
		{"lost", swarm.NodeStateDown, unreachable, true},
		{"lost, after --force-new-cluster", swarm.NodeStateDown, nil, false},
		{"lost, right after --force-new-cluster", swarm.NodeStateUnknown, nil, false},
		{"not heard from since an election", swarm.NodeStateUnknown, unreachable, true},
		{"being promoted", swarm.NodeStateReady, nil, true},
	} {
		node := describeNode(swarm.Node{
			Spec:          swarm.NodeSpec{Role: swarm.NodeRoleManager},
			Status:        swarm.NodeStatus{State: c.state},
			ManagerStatus: c.raft,
		})
		if node.Manager != c.want {
			t.Errorf("%s: Manager is %t, want %t", c.name, node.Manager, c.want)
		}
		if !c.want && !node.Down {
			t.Errorf("%s: the node is not down, so its removal would wait", c.name)
		}
	}
}
