package fsm_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

const (
	creating   = databasepb.State_STATE_CREATING
	ready      = databasepb.State_STATE_READY
	destroying = databasepb.State_STATE_DESTROYING
)

// applyDatabase creates or changes a database of the shop, whose tokens are "e-ID" and "l-ID".
func applyDatabase(id, name string, state databasepb.State) *commandpb.DatabaseApply {
	return &commandpb.DatabaseApply{
		Database: &databasepb.Database{
			Id: id, App: &apppb.Ref{Project: "shop", App: name, Workspace: "default"}, State: state, Sealed: []byte("sealed"),
			Spec: &databasepb.Spec{Engine: "postgres", Placement: &databasepb.Placement{Members: []*databasepb.Member{{Name: name + "-1"}}}},
		},
		EntrypointToken: &authpb.Token{Id: "e-" + id}, LockToken: &authpb.Token{Id: "l-" + id},
	}
}

func (d drawer) database() proto.Message {
	id := d.id("db")
	switch rapid.IntRange(0, 8).Draw(d.T, "database") {
	case 0:
		return &commandpb.DatabaseDelete{Id: id}
	case 1:
		return &commandpb.DatabaseRequest{Id: id, Test: rapid.Bool().Draw(d.T, "test")}
	case 2:
		return &commandpb.DatabaseReport{Id: id, Test: rapid.Bool().Draw(d.T, "test"), Error: d.failure()}
	case 3:
		return &commandpb.DatabaseRelease{Id: id, Lease: 1}
	case 4:
		return replaceDatabase(id, d.id("db"), d.id("name"))
	case 5:
		return bucketWithFolder(d.id("folder"))
	}
	return applyDatabase(id, d.id("name"), pick(d, "state", creating, ready, destroying))
}

func TestOnlyDestroyingADatabaseEndsIt(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(applyDatabase("d", "db", creating)))
	m.ok(m.as("l-d", lockPut("/leader", "db-1", 0)))
	m.refused(errs.NotFound, m.do(&commandpb.DeploymentDestroy{Id: "d"}))
	m.refused(errs.NotFound, m.do(&commandpb.DeploymentRestart{Id: "d"}))
	m.refused(errs.Conflict, m.do(&commandpb.ProjectDestroy{Name: "shop"}))
	m.refused(errs.Conflict, m.do(&commandpb.DatabaseDelete{Id: "d"}))
	if list := m.store.Read().AppDeployments(nil, true, 0); len(list) > 0 {
		t.Errorf("the deployments of apps are %v", list)
	}

	m.ok(m.do(applyDatabase("d", "db", destroying)))
	m.refused(errs.Conflict, m.do(applyDatabase("d", "db", ready)))
	m.ok(m.do(&commandpb.DatabaseDelete{Id: "d"}))
	m.hasLockKeys("d", "")
	for _, token := range []string{"l-d", "e-d"} {
		m.refused(errs.Unauthenticated, m.as(token, lockPut("/leader", "db-1", 0)))
	}
	m.refused(errs.AlreadyExists, m.do(applyDatabase("d", "db", creating)))
	m.ok(m.do(&commandpb.ProjectDestroy{Name: "shop"}))
}

func TestADatabaseThatHasHadDataNeverBeginsAnew(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(applyDatabase("d", "db", creating)))
	m.ok(m.do(applyDatabase("d", "db", ready)))
	m.unchanged(m.do(applyDatabase("d", "db", creating)))
}

func TestAppsAndDatabasesShareNoName(t *testing.T) {
	m := newShop(t)
	m.refused(errs.AlreadyExists, m.do(applyDatabase("d", "web", creating)))
	m.ok(m.do(applyDatabase("d", "db", creating)))
	m.refused(errs.AlreadyExists, m.do(applyDatabase("other", "db", creating)))
	m.refused(errs.AlreadyExists, m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"db"}}))
}

func TestAJobForOneAppChangesNoDatabase(t *testing.T) {
	m := newShop(t)
	m.withRunner("r")
	m.running("j", "r", spec(jobpb.Operation_OPERATION_UP))
	apply := applyDatabase("d", "db", creating)
	apply.Fence = fenceOf("j", 1)
	m.refused(errs.PermissionDenied, m.as(commandpb.JobTokenID("j", 1), apply))
}

func TestBackupsCountForTheirStoreOnly(t *testing.T) {
	m := newShop(t)
	backups := func() *databasepb.Backups { return m.store.Read().Database("d").GetBackups() }
	m.ok(m.do(applyDatabase("d", "db", creating)))
	m.refused(errs.Conflict, m.do(&commandpb.DatabaseRequest{Id: "d"}))
	m.ok(m.do(applyDatabase("d", "db", ready)))
	m.ok(m.do(&commandpb.DatabaseRequest{Id: "d"}))
	report := &commandpb.DatabaseReport{Id: "d", Answers: 1, Full: true, Timeline: 2}
	m.refused(errs.PermissionDenied, m.do(report))
	m.ok(m.as(node1, report))
	if b := backups(); b.GetAnswered() != 1 || b.GetTimeline() != 2 || !proto.Equal(b.GetFullAt(), m.stamp()) || !proto.Equal(b.GetStatus().GetBackedUpAt(), m.stamp()) {
		t.Errorf("after a backup: %v", b)
	}

	m.pass(time.Minute)
	moved := applyDatabase("d", "db", ready)
	moved.Database.Spec.Store = &backuppb.Store{Bucket: "b", Path: "p"}
	m.ok(m.do(moved))
	m.unchanged(m.as(node1, report)) // which began before
	if b := backups(); b.GetFullAt() != nil || !proto.Equal(b.GetStatus(), &backuppb.Status{Since: m.stamp()}) {
		t.Errorf("with a new store: %v", b)
	}

	m.ok(m.as(node1, &commandpb.DatabaseReport{Id: "d", Full: true, Location: "s3://b/p"}))
	elsewhere := applyDatabase("d", "db", ready)
	elsewhere.Database.Spec.Store = &backuppb.Store{Bucket: "b", Path: "p", Endpoint: "https://127.0.0.1:1"}
	m.ok(m.do(elsewhere))
	if b := backups(); b.GetStatus().GetBackedUpAt() != nil {
		t.Errorf("with a bucket of the same name at another provider: %v", b)
	}
}
