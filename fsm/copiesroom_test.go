package fsm_test

import (
	"fmt"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state/handover"
)

const gibibyte = 1 << 30

// hasLeft reports how many GiB are left of a machine's memory and of its store, each of which has 10 GiB.
func (m *machine) hasLeft(name string, memory, store uint64, instances map[string]uint64) {
	m.Helper()
	m.ok(m.as("m-"+name, &commandpb.MachineReport{InstanceMemory: instances, Facts: &machinepb.Facts{
		BootId: "boot1", MemoryBytes: 10 * gibibyte, MemoryAvailableBytes: memory * gibibyte,
		Store: &copiespb.StoreFacts{Key: []byte(name), LimitBytes: 10 * gibibyte, UsedBytes: (10 - store) * gibibyte},
	}}))
}

// withSite makes a workspace with a volume on a, a deployment and an instance. All of them have the same ID.
func (m *machine) withSite(id string, reserved uint64) {
	m.Helper()
	up := spec(jobpb.Operation_OPERATION_UP)
	up.Workspace = id
	m.running(id, "new", up)
	request := &copiespb.ProvideRequest{Fence: fenceOf(id, 1), Name: id, Writer: "a", Options: &copiespb.Options{Copies: 3}}
	m.ok(m.as(commandpb.JobTokenID(id, 1), &commandpb.CopiesProvide{Id: id, Request: request}))
	m.ok(m.as(node1, &commandpb.JobFinish{Fence: fenceOf(id, 1), State: jobpb.State_STATE_SUCCEEDED}))
	m.holds(id, "a", &copiespb.Holding{Writing: true})
	m.confirmers(id, "b", "c")
	m.withInstance(id, "a", reserved, id)
}

// withInstance makes a workspace with a deployment that reserves some GiB, and with its instance on a machine.
func (m *machine) withInstance(id, machine string, reserved uint64, volumes ...string) {
	m.Helper()
	app := shopRef()
	app.Workspace = id
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{
		Id: id, App: app, Instances: 1,
		Storage: &deploymentpb.Storage{MountedCopies: volumes},
		Demands: &deploymentpb.Demands{MemoryBytes: reserved * gibibyte},
	}}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
	m.ok(m.as(node1, &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: id, DeploymentId: id, NodeId: "n1", NodeBoot: "boot1", Generation: 1, Machine: machine,
	}}))
}

func TestTakeoversChooseMachinesWithRoom(t *testing.T) {
	for _, tt := range []struct {
		name                     string
		version                  uint32
		reserved, used           uint64 // by each of four apps
		memoryB, memoryC, storeB uint64
		want                     string
	}{
		{"both have room", 6, 0, 1, 8, 9, 9, "bcbc"},
		{"use counts", 6, 0, 2, 4, 9, 9, "bccc"},
		{"reservations count", 6, 2, 0, 4, 9, 9, "bccc"},
		{"a store is almost full", 6, 0, 1, 9, 9, 1, "cccc"},
		{"neither has room", 6, 0, 2, 0, 1, 9, "cbcb"},
		{"before version 6", 5, 2, 2, 0, 9, 1, "bcbc"},
	} {
		m := newOldShop(t)
		m.ok(m.lead(&commandpb.NodeVersionRaise{Version: tt.version}))
		m.withMachines("a", "b", "c").withStores("a", "b", "c").endUp()
		used := map[string]uint64{}
		for _, id := range []string{"s1", "s2", "s3", "s4"} {
			m.withSite(id, tt.reserved)
			used[id] = tt.used * gibibyte
		}
		m.hasLeft("a", 1, 9, used)
		m.hasLeft("b", tt.memoryB, tt.storeB, nil)
		m.hasLeft("c", tt.memoryC, 9, nil)
		m.lose("a")
		var got string
		for _, v := range m.store.Read().AllCopies() {
			got += handover.Home(v)
		}
		if got != tt.want {
			t.Errorf("%s: the volumes go to %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestANewVolumeGoesToMachinesWithRoom(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c", "d").withStores("a", "b", "c", "d")
	m.hasLeft("a", 9, 1, nil)
	m.withInstance("idle", "b", 5)
	m.hasLeft("b", 9, 9, nil)
	m.withInstance("busy", "c", 4) // What it uses of its reservation must not count twice.
	m.hasLeft("c", 5, 9, map[string]uint64{"busy": 4 * gibibyte})
	m.hasLeft("d", 9, 9, nil)
	m.ok(m.provide("data", &copiespb.ProvideRequest{MemoryBytes: 3 * gibibyte}))
	if v := m.copies("data"); v.GetWriter() != "c" || v.Holder("a") != nil {
		t.Errorf("the volume must be written on c, and have no copy on a: %v", v)
	}
}

func TestSpreadingLeavesAVolumeWhereAUserWantsIt(t *testing.T) {
	m := newStores(t)
	m.endUp()
	m.withSite("s1", 0)
	m.withSite("s2", 0)
	move := func(id, to string, spreads bool) *commandpb.Result {
		request := &copiespb.MoveRequest{Project: "shop", Workspace: id, Name: id, To: to, Spreads: spreads}
		return m.do(&commandpb.CopiesMove{Request: request})
	}
	m.ok(move("s1", "a", false))
	steps := m.store.Read().SpreadWriters()
	if len(steps) != 1 || fmt.Sprint(steps[0].Group[0].GetId(), ">", steps[0].To) != "s2>b" {
		t.Errorf("the steps are %v", steps)
	}
	m.refused(errs.Conflict, move("s1", "b", true))
	m.ok(move("s2", "b", true))
	if chosen := m.copies("s2").GetChosenWriter(); chosen != "" {
		t.Errorf("spreading has chosen %s for good", chosen)
	}
}
