package fsm_test

import (
	"strings"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
)

func (m *machine) shopIsAllowed(names ...string) {
	m.Helper()
	got := m.store.Read().Project("shop").GetAllowances().Granted()
	if strings.Join(got, " ") != strings.Join(names, " ") {
		m.Errorf("the project is allowed %q, want %q", got, names)
	}
}

func allowShop(allow, deny []string) *commandpb.ProjectAllow {
	return &commandpb.ProjectAllow{Request: &projectpb.AllowRequest{Project: "shop", Allow: allow, Deny: deny}}
}

func TestOldProjectsKeepTheirPowersAndNewOnesInheritNone(t *testing.T) {
	old := newOldShop(t)
	old.refused(errs.Unimplemented, old.do(allowShop([]string{allowance.Devices}, nil)))

	m := newShop(t) // Its project was created before the upgrade.
	m.shopIsAllowed(allowance.Capabilities, allowance.DockerSocket)
	m.ok(m.do(allowShop([]string{allowance.Devices}, []string{allowance.Capabilities})))
	m.unchanged(m.do(allowShop([]string{allowance.Devices}, nil)))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"more"}}))
	m.shopIsAllowed(allowance.Devices, allowance.DockerSocket)

	m.ok(m.do(destroyShop()))
	m.refused(errs.NotFound, m.do(allowShop([]string{allowance.Devices}, nil)))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", InheritTokens: true, InheritVolumes: true}))
	m.shopIsAllowed()
}

func TestDeploymentsNeedTheirAllowances(t *testing.T) {
	m := newShop(t)
	demands := &deploymentpb.Demands{Allowances: []string{allowance.Privileged}}
	create := &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d1", App: shopRef(), Demands: demands}}
	m.refused(errs.PermissionDenied, m.do(create))
	m.ok(m.do(allowShop(demands.GetAllowances(), nil)))
	m.ok(m.do(create))
}

func (m *machine) labelDisk(name, disk string, force bool) *commandpb.Result {
	request := &machinepb.LabelRequest{Name: name, Set: map[string]string{"disk": disk}, Force: force}
	return m.do(&commandpb.MachineLabel{Request: request})
}

// deployOnSSD deploys an app that has the volume "data", and that runs only on machines with disk=ssd.
func (m *machine) deployOnSSD() {
	m.Helper()
	m.ok(m.do(&commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{
		Id:      "d1",
		App:     shopRef(),
		Storage: &deploymentpb.Storage{MountedCopies: []string{"data"}},
		Demands: &deploymentpb.Demands{Placement: []string{"disk == ssd"}},
	}}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d1"}))
}

func TestVolumesGoOnlyWhereTheirAppsMayRun(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.ok(m.labelDisk("a", "ssd", false))
	m.deployOnSSD()
	m.refused(errs.Conflict, m.move(&copiespb.MoveRequest{To: "b"}))
	if obstacle := m.store.Read().TakeoverObstacle(m.copies("data")); !strings.Contains(obstacle, "disk == ssd") {
		t.Errorf("the obstacle is %q", obstacle)
	}
	if _, stuck := m.store.Read().WritersToMove("a"); len(stuck) != 1 || !strings.Contains(stuck[0], "disk == ssd") {
		t.Errorf("%q are stuck", stuck)
	}
	m.lose("a")
	m.copiesAre("data", "1 ACTIVE a[b c] []")

	m.ok(m.labelDisk("c", "ssd", false))
	m.copiesAre("data", "2 HANDOVER a[b c] []")
	if to := m.copies("data").GetHandover().GetTo(); to != "c" {
		t.Errorf("the volume goes to %s", to)
	}
}

func TestNewVolumesFollowThePlacementBeforeTheirNeighbors(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.ok(m.labelDisk("c", "ssd", false))
	m.ok(m.provide("fast", &copiespb.ProvideRequest{Placement: []string{"disk == ssd"}}))
	if writer := m.copies("fast").GetWriter(); writer != "c" {
		t.Errorf("the writer is %s", writer)
	}
	m.refused(errs.Conflict, m.provide("faster", &copiespb.ProvideRequest{Placement: []string{"disk == nvme"}}))
}

func TestLabelsDoNotChangeUnderAnApp(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.ok(m.labelDisk("a", "ssd", false))
	m.ok(m.labelDisk("b", "ssd", false))
	m.unchanged(m.labelDisk("b", "ssd", false))
	m.deployOnSSD()
	m.ok(m.labelDisk("b", "hdd", false))
	m.refused(errs.Conflict, m.labelDisk("a", "hdd", false))
	m.ok(m.labelDisk("a", "hdd", true))
}
