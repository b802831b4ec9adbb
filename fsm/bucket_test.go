package fsm_test

import (
	"testing"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/errs"
)

func bucketWithFolder(folder string) *commandpb.BucketSet {
	return &commandpb.BucketSet{Settings: &bucketpb.Settings{
		Store: &backuppb.Store{Bucket: "acme"}, Folder: folder, SealedSecrets: []byte("sealed"), Recipient: "age1",
	}}
}

func TestTheClusterChoosesTheRepositoriesOfDatabases(t *testing.T) {
	m := newShop(t)
	isIn := func(id, want string) {
		t.Helper()
		if got := m.store.Read().Database(id).GetSpec().Location(); got != want {
			t.Errorf("the backups of %s are in %q, want %q", id, got, want)
		}
	}
	plain, own, left := applyDatabase("d", "db", creating), applyDatabase("o", "own", creating), applyDatabase("l", "left", creating)
	own.Database.Spec.Store = &backuppb.Store{Bucket: "mine", Path: "shop"}
	left.Database.Spec.LeftOut = true
	for _, apply := range []*commandpb.DatabaseApply{plain, own, left} {
		m.ok(m.do(apply))
	}
	for _, folder := range []string{"f1", "f2"} {
		m.ok(m.do(bucketWithFolder(folder)))
		isIn("d", "s3://acme/"+folder+"/databases/shop/default/db-d")
		isIn("o", "s3://mine/shop")
		isIn("l", "")
	}
	plain.Database.Spec.Store = m.store.Read().Bucket().Repository(bucketpb.Databases, "blog", "default", "db-x")
	if result := m.do(plain); !result.GetUnchanged() {
		t.Errorf("naming the repository of another project: %v", result)
	}
	isIn("d", "s3://acme/f2/databases/shop/default/db-d")

	otherIdentity := bucketWithFolder("f2")
	otherIdentity.Settings.Recipient = "age2"
	m.refused(errs.Conflict, m.do(otherIdentity))
}

func TestADatabaseReadsOnlyTheBackupsOfItsWorkspace(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(bucketWithFolder("f")))
	from := func(path string) *commandpb.DatabaseApply {
		apply := applyDatabase("d", "db", creating)
		apply.Database.Spec.Origin = &databasepb.Origin{Store: &backuppb.Store{Gateway: true, Bucket: "acme", Path: path}}
		return apply
	}
	for _, path := range []string{
		"f/databases/blog/default/db-1", "f/databases/shop/staging/db-1", "f/volumes/shop/default/db-1",
		"g/databases/shop/default/db-1", "f/databases/shop/default/..", "f/databases/shop/default",
	} {
		m.refused(errs.PermissionDenied, m.do(from(path)))
	}
	m.ok(m.do(from("f/databases/shop/default/db-1")))
}

func TestADatabaseGetsNoKeyForTheBackupsOfADestroyedProject(t *testing.T) {
	m := newShop(t)
	store := &backuppb.Store{Gateway: true, Bucket: "acme", Path: "old/databases/shop/default/db-former"}
	m.withArchivedBucket(&checkpointpb.Checkpoint{
		Id: "c", Project: "shop", Workspace: "default", SavedAt: m.stamp(),
		Databases: []*checkpointpb.Database{{
			Name: "db", Record: &databasepb.Database{Id: "former"}, Repository: &checkpointpb.Repository{Store: store},
		}},
	})
	m.ok(m.do(&commandpb.ProjectDestroy{Name: "shop"}))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop"}))
	m.refused(errs.AlreadyExists, m.do(applyDatabase("former", "db", creating)))
	reader := applyDatabase("d", "db", creating)
	reader.Database.Spec.Origin = &databasepb.Origin{Store: store}
	m.refused(errs.PermissionDenied, m.do(reader))
}
