package fsm_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
)

// observation reports what a machine has in place of a volume of the shop; nil means nothing.
func observation(recorded, found *deploymentpb.Volume) *commandpb.VolumeObserve {
	return &commandpb.VolumeObserve{Observation: &volumepb.ObserveRequest{Project: "shop", Recorded: recorded, Found: found}}
}

// data returns the record of the shop's volume.
func (m *machine) data() *deploymentpb.Volume {
	return m.store.Read().Project("shop").Volume("default", "data")
}

// deploymentOn begins a deployment of the shop with a volume on the host "a".
func deploymentOn(id, volumeID, machine string, fence *deploymentpb.Fence) *commandpb.DeploymentCreate {
	volume := &deploymentpb.Volume{Name: "data", Source: "shop_data", Host: "a", Machine: machine, Id: volumeID}
	return &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{
		Id: id, App: shopRef(), Fence: fence, Plugin: "docker", Storage: &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{volume}},
	}}
}

func TestVolumeWithoutIDGetsOneAndKeepsIt(t *testing.T) {
	m := newShop(t)
	m.ok(m.deployVolume("d1", "shop", "default", "shop_data", "a"))
	first := m.data()
	m.pass(time.Hour)
	m.ok(m.do(observation(first, &deploymentpb.Volume{Id: "A", Host: "a", Machine: "id-of-a"})))
	m.ok(m.deployVolume("d2", "shop", "default", "shop_data", "a")) // by release 0.2
	m.unchanged(m.do(observation(first, nil)))                      // of an outdated record
	m.refused(errs.Conflict, m.do(observation(m.data(), &deploymentpb.Volume{Id: "B", Host: "a", Machine: "other"})))
	if v := m.data(); v.GetId() != "A" || v.Missing() || !proto.Equal(v.GetCreatedAt(), first.GetCreatedAt()) {
		t.Errorf("the volume is %v", v)
	}
}

func TestNoOtherVolumeReplacesAMissingOneUnasked(t *testing.T) {
	m := newShop(t)
	m.withRunner("r")
	m.ok(m.do(deploymentOn("d1", "A", "old", nil)))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d1"}))
	first := m.data()
	m.pass(time.Hour)
	m.ok(m.do(observation(first, nil)))
	tx := m.store.Read()
	if problem := tx.VolumeProblem(tx.Project("shop"), m.data(), time.Time{}); !strings.Contains(problem, "missing on a") {
		t.Errorf("the problem is %q", problem)
	}
	m.refused(errs.Conflict, m.do(deploymentOn("d2", "", "new", nil))) // by release 0.2
	m.refused(errs.Conflict, m.do(deploymentOn("d2", "B", "new", nil)))

	up := spec(jobpb.Operation_OPERATION_UP)
	up.VolumesHere = true
	m.running("up", "r", up)
	m.ok(m.do(deploymentOn("d2", "B", "new", fenceOf("up", 1))))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "d2", Fence: fenceOf("up", 1)}))
	// Older backups are kept for their whole time from created_at on.
	if v := m.data(); v.GetId() != "B" || v.GetMachine() != "new" || v.Missing() || proto.Equal(v.GetCreatedAt(), first.GetCreatedAt()) {
		t.Errorf("the volume is %v", v)
	}
}

func TestMissingVolumeIsNotBackedUpUntilItIsRestored(t *testing.T) {
	m := newBackedUp(t)
	m.reported("j1", jobpb.Operation_OPERATION_VOLUME_BACKUP, &volumepb.ReportRequest{Keepers: []string{"b"}})
	m.ok(m.do(observation(m.data(), nil)))
	if obstacle := m.store.Read().BackupObstacle(m.data(), m.backups()); !strings.Contains(obstacle, "missing") || !strings.Contains(obstacle, "waypoint restore -host") {
		t.Errorf("the obstacle is %q", obstacle)
	}
	m.reported("j2", jobpb.Operation_OPERATION_VOLUME_RESTORE, &volumepb.ReportRequest{Host: "a", Machine: m.data().GetMachine(), VolumeId: "B"})
	if v := m.data(); v.GetId() != "B" || v.Missing() {
		t.Errorf("the restored volume is %v", v)
	}
}

func TestJobsObserveOnlyTheirOwnVolumes(t *testing.T) {
	m := newShop(t)
	m.withRunner("r")
	m.ok(m.deployVolume("d1", "shop", "default", "shop_data", "a"))
	m.ok(m.deployVolume("d2", "shop", "staging", "shop-staging_data", "a"))
	m.running("up", "r", spec(jobpb.Operation_OPERATION_UP))
	staging := m.store.Read().Project("shop").Volume("staging", "data")
	m.refused(errs.PermissionDenied, m.as(commandpb.JobTokenID("up", 1), observation(staging, nil)))
	m.ok(m.as(commandpb.JobTokenID("up", 1), observation(m.data(), nil)))
}

func TestNewProjectGetsVolumesAndBackupsOnlyByInheriting(t *testing.T) {
	m := newShop(t)
	m.ok(m.deployVolume("d1", "shop", "default", "shop_data", "a"))
	m.ok(m.do(&commandpb.DeploymentDestroy{Id: "d1"}))
	m.ok(m.do(&commandpb.ProjectDestroy{Name: "shop"}))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}))
	m.refused(errs.Conflict, m.deployVolume("d2", "shop", "default", "shop_data", "a")) // by release 0.2

	m.ok(m.deployVolume("d3", "shop", "default", "shop_data", "b"))
	m.ok(m.do(schedule("bucket", "key", "password", true)))
	if url := m.backups().URL(); !strings.HasSuffix(url, "bucket/generation-1/volumes/shop/default/data") {
		t.Errorf("the new project's backups go to %s", url)
	}
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", InheritVolumes: true}))
	m.ok(m.do(schedule("bucket", "key", "password", true)))
	if url := m.backups().URL(); !strings.HasSuffix(url, "bucket/volumes/shop/default/data") {
		t.Errorf("the heir's backups go to %s", url)
	}
}
