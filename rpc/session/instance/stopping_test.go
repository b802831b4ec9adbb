package instance_test

import (
	"context"
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/rpc/rpctest"
	"waypoint/test/sessiontest"
)

func TestInstancesThatAreStoppedLearnWhenTheyHaveNoMoreRequests(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	finished := make(chan struct{})
	n := sessiontest.NewNode(t, f, func(c *sessiontest.Config) {
		c.Drain = func(_ context.Context, _ *deploymentpb.Instance, stopping bool) {
			if stopping {
				<-finished
			}
		}
	})
	stopping := childOf(7, 1, "", "")
	stopping.Stopping = true
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: childOf(7, 1, "", "")})
	moved := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{Child: stopping})
	for _, e := range []*sessiontest.Entrypoint{e, moved} {
		if !e.Welcome().GetDrains() {
			t.Error("instances do not learn that they will be told")
		}
		e.Config()
	}
	for range 2 {
		e.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Child{Child: stopping}})
	}
	e.Sync() // nothing came before the pong
	close(finished)
	for _, e := range []*sessiontest.Entrypoint{e, moved} {
		if down := e.Recv(); !down.GetDrained() {
			t.Errorf("got %v", down)
		}
	}
	e.Sync()
}
