package instance_test

import (
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/entrypointpb"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/sessiontest"
)

func childOf(pid, starts uint32, config, wanted string) *entrypointpb.ChildState {
	return &entrypointpb.ChildState{Pid: pid, Starts: starts, ConfigHash: []byte(config), RestartWanted: []byte(wanted)}
}

func childUp(pid, starts uint32, config, wanted string) *entrypointpb.Up {
	return &entrypointpb.Up{Kind: &entrypointpb.Up_Child{Child: childOf(pid, starts, config, wanted)}}
}

// grant sends a restart grant, as the leader does.
func grant(f *rpctest.Fixture, deployment, id, config string, starts uint32) {
	f.Lead(&commandpb.Command_RestartGrant{RestartGrant: &commandpb.RestartGrant{DeploymentId: deployment, Instances: []*commandpb.RestartGrant_Instance{
		{InstanceId: id, Starts: starts, Config: []byte(config)},
	}}})
}

func expectGrant(t *testing.T, e *sessiontest.Entrypoint, starts uint32) {
	t.Helper()
	if down := e.Recv(); down.GetRestart().GetStarts() != starts {
		t.Fatalf("got %v, want a restart grant after %d starts", down, starts)
	}
}

func waitWanted(t *testing.T, f *rpctest.Fixture, id, config string) {
	t.Helper()
	wait.For(t, patience, "the wanted restart to be recorded", func() bool { return string(rowOf(f, id).GetRestartWanted()) == config })
}

func TestRestartGrantIsSentOnce(t *testing.T) {
	f := rpctest.New(t)
	deployment, token := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, nil)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "old", "")})
	other := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "old", "new")})
	e.Welcome()
	other.Welcome()
	e.Config()
	other.Config()
	e.Send(childUp(7, 1, "old", "new"))
	waitWanted(t, f, e.ID, "new")
	if row := rowOf(f, e.ID); string(row.GetChildConfig()) != "old" {
		t.Errorf("row %v", row)
	}
	grant(f, deployment, e.ID, "new", 1)
	expectGrant(t, e, 1)
	e.Send(childUp(8, 2, "new", ""))
	waitWanted(t, f, e.ID, "")
	e.Sync() // nothing came before the pong
	other.Sync()
}

func TestRestartGrantFollowsTheInstanceToItsNextNode(t *testing.T) {
	f := rpctest.New(t)
	deployment, token := sessiontest.Deploy(f)
	first, second := sessiontest.NewNode(t, f, nil), sessiontest.NewNode(t, f, nil)
	e := sessiontest.Attach(t, first.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "old", "new")})
	e.Welcome()
	e.Config()
	waitWanted(t, f, e.ID, "new")
	grant(f, deployment, e.ID, "new", 1)
	expectGrant(t, e, 1)
	first.Stop()

	e = sessiontest.Attach(t, second.Server.Dial(token), &entrypointpb.Hello{
		InstanceId: e.ID, Generation: 2, Child: childOf(7, 1, "old", "new"),
	})
	e.Welcome()
	e.Config()
	expectGrant(t, e, 1)

	// One that has restarted in between gets no grant.
	e.Drop()
	e = sessiontest.Attach(t, second.Server.Dial(token), &entrypointpb.Hello{
		InstanceId: e.ID, Generation: 3, Child: childOf(8, 2, "new", "newer"),
	})
	e.Welcome()
	e.Config()
	waitWanted(t, f, e.ID, "newer")
	e.Sync()
}

// An instance ignores a grant while it does not want to restart, so it is sent
// again when it does.
func TestUnusedRestartGrantIsSentAgain(t *testing.T) {
	f := rpctest.New(t)
	deployment, token := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, nil)
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "old", "new")})
	e.Welcome()
	e.Config()
	waitWanted(t, f, e.ID, "new")
	grant(f, deployment, e.ID, "new", 1)
	expectGrant(t, e, 1)
	e.Send(childUp(7, 1, "old", ""))
	e.Send(childUp(7, 1, "old", "new"))
	expectGrant(t, e, 1)
	waitWanted(t, f, e.ID, "new")
	e.Send(childUp(7, 1, "old", "newer"))
	waitWanted(t, f, e.ID, "newer")
	e.Sync() // the grant was for another configuration
}

// A restore may have removed the child from the row.
func TestChildIsRecordedAgainAfterARestore(t *testing.T) {
	f, n, token := deployed(t, func(cfg *sessiontest.Config) { cfg.Reconcile = time.Millisecond })
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "old", "new")})
	e.Welcome()
	e.Config()
	waitWanted(t, f, e.ID, "new")
	recorded := make(chan struct{}, 1)
	f.OnApply(func(cmd *commandpb.Command) error {
		if cmd.GetInstanceAttach().GetInstance().GetId() == e.ID && cmd.GetTokenId() == commandpb.NodeTokenID(n.ID) {
			select {
			case recorded <- struct{}{}:
			default:
			}
		}
		return nil
	})
	row := rowOf(f, e.ID)
	f.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: &commandpb.InstanceUpdate{
		Id: row.GetId(), NodeId: row.GetNodeId(), NodeBoot: row.GetNodeBoot(), Generation: row.GetGeneration(), ChildPid: 7, ChildStarts: 1,
	}})
	select {
	case <-recorded:
	case <-time.After(wait.Scaled(patience)):
		t.Fatal("nothing was recorded again")
	}
	waitWanted(t, f, e.ID, "new")
}
