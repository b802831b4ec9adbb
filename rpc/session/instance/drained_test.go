package instance_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/entrypointpb"
	"waypoint/test/sessiontest"
)

// A drained node asks its instances to move, and still accepts those that reach no other
// node.
func TestADrainedNodeRefusesNoInstance(t *testing.T) {
	f, n, token := deployed(t, nil)
	conn := n.Server.Dial(token)
	e := sessiontest.Attach(t, conn, &entrypointpb.Hello{})
	e.Welcome()
	e.Config()
	f.Do(&commandpb.Command_NodeDrain{NodeDrain: &commandpb.NodeDrain{Id: n.ID}})
	if move := e.Recv().GetMove(); len(move.GetServerAddrs()) != 2 {
		t.Fatalf("move %v", move)
	}
	back := sessiontest.Attach(t, conn, &entrypointpb.Hello{InstanceId: e.ID, Generation: 2})
	back.Welcome()
	back.Config()
	if n.Attached() != 1 {
		t.Errorf("%d instances are attached", n.Attached())
	}
}
