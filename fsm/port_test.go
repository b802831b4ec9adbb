package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/errs"
	"waypoint/test/must"
)

func stagingRef() *apppb.Ref { return &apppb.Ref{Project: "shop", App: "web", Workspace: "staging"} }

func tcpPort(number uint32, allow ...string) *deploymentpb.PortSpec {
	return &deploymentpb.PortSpec{Name: "p", Protocol: deploymentpb.TCP, Target: 1, Published: number, Allow: allow}
}

func withPorts(id string, app *apppb.Ref, ports ...*deploymentpb.PortSpec) *commandpb.DeploymentCreate {
	return &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: id, App: app, Ports: ports}}
}

func (m *machine) rangeChange(text string, closes bool) *commandpb.PortRangesChange {
	m.Helper()
	r, err := portpb.ParseRange(text)
	must.NoError(m, err)
	return &commandpb.PortRangesChange{Change: &portpb.ChangeRangesRequest{Ranges: []*portpb.Range{r}, Close: closes}}
}

// publish deploys and releases a version with ports.
func (m *machine) publish(id string, app *apppb.Ref, ports ...*deploymentpb.PortSpec) {
	m.Helper()
	m.ok(m.do(withPorts(id, app, ports...)))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id}))
	m.releaseAgain(id)
}

func (m *machine) releaseAgain(deployment string) {
	m.Helper()
	tx := m.store.Read()
	id := fmt.Sprint("r", len(tx.Releases(nil, 0)))
	release := &deploymentpb.Release{Id: id, App: tx.Deployment(deployment).GetApp(), DeploymentId: deployment}
	m.ok(m.do(&commandpb.ReleaseCreate{Release: release}))
	m.ok(m.do(&commandpb.ReleaseFinish{Id: id}))
}

// wantOwners compares the claims with texts such as "2222 default".
func (m *machine) wantOwners(want ...string) {
	m.Helper()
	var got []string
	tx := m.store.Read()
	for _, claim := range slices.Concat(tx.PortClaims(deploymentpb.TCP), tx.PortClaims(deploymentpb.UDP)) {
		words := append([]string{fmt.Sprint(claim.GetNumber()), claim.GetApp().GetWorkspace()}, claim.GetAllow()...)
		got = append(got, strings.Join(words, " "))
	}
	if !slices.Equal(got, want) {
		m.Fatalf("the owners are %q, want %q", got, want)
	}
}

func (m *machine) wantPortState(app *apppb.Ref, want deploymentpb.PortState, problem string) {
	m.Helper()
	got := m.store.Read().PortStatuses(app)
	if len(got) != 1 || got[0].GetState() != want || !strings.Contains(got[0].GetProblem(), problem) {
		m.Fatalf("the ports are %v, want one that is %v with %q", got, want, problem)
	}
}

func TestAPortHasOneOwner(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	m.refused(errs.PermissionDenied, m.as("blogger", m.rangeChange("2000-2999", false)))
	m.ok(m.do(m.rangeChange("2000-2999", false)))
	m.ok(m.do(withPorts("failing", shopRef(), tcpPort(2222))))
	m.refused(errs.Conflict, m.do(withPorts("s1", stagingRef(), tcpPort(2222))))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "failing", Error: "crashed"}))
	m.wantOwners()

	m.publish("d1", shopRef(), tcpPort(2222))
	refusal := m.as("blogger", withPorts("b1", &apppb.Ref{Project: "blog", App: "web", Workspace: "default"}, tcpPort(2222)))
	m.refused(errs.Conflict, refusal)
	if text := refusal.GetError().GetMessage(); strings.Contains(text, "shop") {
		t.Errorf("a stranger learns of the owner: %s", text)
	}

	t.Log("a removed block frees the port with the release")
	m.ok(m.do(withPorts("d2", shopRef())))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d2"}))
	m.wantOwners("2222 default")
	m.releaseAgain("d2")
	m.wantOwners()

	t.Log("a rollback takes no port from its new owner, and does not get it by itself later")
	m.publish("s1", stagingRef(), tcpPort(2222))
	m.releaseAgain("d1")
	m.wantOwners("2222 staging")
	m.wantPortState(shopRef(), deploymentpb.PortState_PORT_STATE_TAKEN, "workspace staging")
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "s1"}))
	m.wantOwners()
	m.releaseAgain("d1")
	m.wantOwners("2222 default")
}

func TestOnlyANewerReleaseChangesWhomAPortAdmits(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(m.rangeChange("2222", false)))
	m.publish("d1", shopRef(), tcpPort(2222))
	m.publish("d2", shopRef(), tcpPort(2222, "10.0.0.0/8"))
	m.releaseAgain("d1")
	m.ok(m.do(withPorts("d3", shopRef(), tcpPort(2222))))
	m.wantOwners("2222 default 10.0.0.0/8")
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d3"}))
	m.releaseAgain("d3")
	m.wantOwners("2222 default")
}

func TestPortsThatAreNotOpenHaveNoOwner(t *testing.T) {
	m := newShop(t)
	m.publish("d1", shopRef(), tcpPort(5432), tcpPort(2222), tcpPort(22), tcpPort(9701))
	m.publish("s1", stagingRef(), tcpPort(5432))
	m.wantOwners()
	m.wantPortState(stagingRef(), deploymentpb.PortState_PORT_STATE_CLOSED, "waypoint port open 5432/tcp")

	for _, reserved := range []string{"22", "9701", "2377", "4789/udp"} {
		m.refused(errs.Conflict, m.do(m.rangeChange(reserved, false)))
	}
	m.ok(m.do(m.rangeChange("1-65535", false)))
	m.unchanged(m.do(m.rangeChange("2222", false)))
	m.wantOwners("2222 default") // Two apps want 5432.
	m.wantPortState(stagingRef(), deploymentpb.PortState_PORT_STATE_PENDING, "waypoint up")
	m.publish("s2", stagingRef(), tcpPort(5432))
	m.ok(m.do(m.rangeChange("2222", true)))
	m.wantOwners("5432 staging")
}

func TestAUDPPortIsOwnedOnlyIfItsPlatformPublishesIt(t *testing.T) {
	m := newShop(t)
	game := func(onMachines bool) *deploymentpb.PortSpec {
		return &deploymentpb.PortSpec{Name: "game", Protocol: deploymentpb.UDP, Target: 1, Published: 2222, OnMachines: onMachines}
	}
	m.refused(errs.Conflict, m.do(withPorts("d1", shopRef(), game(true))))
	m.publish("d1", shopRef(), game(false))
	m.ok(m.do(m.rangeChange("2222/udp", false)))
	m.wantOwners()
	m.ok(m.do(withPorts("d2", shopRef(), game(true))))
	m.wantOwners("2222 default")
}

func TestServersReportTheirPorts(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(m.rangeChange("2222", false)))
	m.publish("d1", shopRef(), tcpPort(2222))
	report := &commandpb.PortsReport{NodeId: "n1", Ports: []*commandpb.PortResult{{Number: 2222, Error: "in use"}, {Number: 7}}}
	m.refused(errs.PermissionDenied, m.do(report))
	m.ok(m.as(node1, report))
	m.publish("d2", shopRef(), tcpPort(2222))
	if got := m.store.Read().PortClaim(deploymentpb.TCP, 2222).Listener("n1"); got.GetError() != "in use" {
		t.Errorf("the listener is %v", got)
	}
}

func TestOldServersKeepNoPorts(t *testing.T) {
	m := newOldShop(t)
	m.refused(errs.Unimplemented, m.do(m.rangeChange("2222", false)))
	m.ok(m.do(withPorts("d1", shopRef(), tcpPort(2222))))
	if ports := m.store.Read().Deployment("d1").GetPorts(); len(ports) > 0 {
		t.Errorf("the deployment has %v", ports)
	}
}
