package exec_test

import (
	"context"
	"io"
	"net"
	"testing"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/exec"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

func TestAHoldClosesOpenSessions(t *testing.T) {
	for _, name := range []string{"this node", "another node"} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			_, token := sessiontest.Deploy(c.f)
			e := c.attach(t, map[string]*sessiontest.Node{"this node": c.a, "another node": c.b}[name], token, "", 1)
			caller, _ := c.start(t, &execpb.Open{SessionId: ids.New(), InstanceId: e.ID})
			instance, _ := e.OpenExec()
			reply(t, instance, opened(e))
			recv(t, caller)

			c.f.BeginUpdate("shop", "default")
			if in, err := instance.Recv(); err != nil || !in.GetClose() {
				t.Fatalf("the instance got %v, %v, want close", in, err)
			}
			reply(t, instance, &execpb.Output{Kind: &execpb.Output_Stdout{Stdout: []byte("COMMIT")}})
			reply(t, instance, &execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{}}})
			_, err := caller.Recv()
			rpctest.WantError(t, errs.FromStatus(err), errs.Conflict, "held for an update")
		})
	}
}

func TestAHoldClosesForwardedConnections(t *testing.T) {
	database, forwarded := net.Pipe()
	defer database.Close()
	c := &cluster{f: rpctest.New(t)}
	c.a = sessiontest.NewNode(t, c.f, nil, func(n *sessiontest.Node) rpctest.Service {
		connect := func(context.Context, *deploymentpb.Instance, uint32) (net.Conn, error) { return forwarded, nil }
		return exec.New(exec.Config{State: c.f.State(), NodeID: n.ID, Local: n, Row: n.Row, Connect: connect})
	})
	_, token := sessiontest.Deploy(c.f)
	e := c.attach(t, c.a, token, "", 1)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(patience))
	defer cancel()
	caller, err := execpb.NewExecClient(c.a.Server.Dial(c.f.User)).Forward(ctx)
	must.NoError(t, err)
	must.NoError(t, caller.Send(&execpb.ForwardInput{Open: &execpb.ForwardOpen{InstanceId: e.ID, Port: 5432}}))
	_, err = caller.Recv()
	must.NoError(t, err)

	c.f.BeginUpdate("shop", "default")
	_, err = caller.Recv()
	rpctest.WantError(t, errs.FromStatus(err), errs.Conflict, "held for an update")
	if _, err := database.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the database reads %v, want the end of its connection", err)
	}
}
