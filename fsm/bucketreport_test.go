package fsm_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/backup"
)

func (m *machine) volumeRepository() *backuppb.Store {
	return m.store.Read().VolumeBackups("shop", "default", "data").Repository()
}

// saveInBucket is saveBackup with the volume's repository and a size.
func (m *machine) saveInBucket(id string, bytes uint64) {
	m.Helper()
	job := m.beginBackup(id)
	save := saveVolume(id, "data")
	save.Volume.Repository.Store, save.Volume.Bytes = m.volumeRepository(), bytes
	m.ok(m.as(job, save))
	m.ok(m.as(job, finishBackup(id)))
	m.endBackup(id)
}

// audited returns the finding that a checkpoint lacks objects in the repositories with some paths.
func audited(id string, paths ...string) *commandpb.CheckpointsAudit {
	finding := &commandpb.CheckpointsAudit_Finding{CheckpointId: id}
	for _, path := range paths {
		finding.Missing = append(finding.Missing, &checkpointpb.Missing{Volume: "data", Path: path, Objects: "1 data file"})
	}
	return &commandpb.CheckpointsAudit{Findings: []*commandpb.CheckpointsAudit_Finding{finding}}
}

func TestABackupWithMissingObjectsDoesNotCountUntilTheyAreBack(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	first := m.volumeRepository().GetPath()
	for _, id := range []string{"b1", "b2", "b3"} {
		m.saveInBucket(id, 42)
	}
	want := func(newest, path, problem string) {
		t.Helper()
		tx := m.store.Read()
		b := tx.WorkspaceBackup("shop", "default")
		restored := tx.SitesToRestore()[0].GetCheckpointId()
		got := backup.MissingProblem(b.Incomplete)
		if b.Saved.GetId() != newest || restored != newest || m.volumeRepository().GetPath() != path || !strings.HasPrefix(got, problem) {
			t.Errorf("the backups are %s and %s, the next goes to %s, and the problem is %q", b.Saved.GetId(), restored, m.volumeRepository().GetPath(), got)
		}
	}
	m.ok(m.lead(audited("b1", first)))
	want("b3", first, "objects of 1 backup are gone")
	for range 2 {
		m.ok(m.lead(audited("b3", first)))
		want("b2", first+".2", "objects of 2 backups are gone")
	}
	fromElsewhere := audited("b3")
	fromElsewhere.Endpoint = "https://former.example.com"
	m.unchanged(m.lead(fromElsewhere))
	m.ok(m.lead(audited("b3")))
	want("b3", first+".2", "objects of 1 backup are gone")
}

func TestForgettingWhatIsGoneKeepsTheOtherParts(t *testing.T) {
	m := newShop(t)
	in := func(path string) *checkpointpb.Repository {
		return &checkpointpb.Repository{Store: &backuppb.Store{Gateway: true, Bucket: "acme", Path: path}}
	}
	withLostVolume := func(id string, databases ...*checkpointpb.Database) *checkpointpb.Checkpoint {
		return &checkpointpb.Checkpoint{
			Id: id, Project: "shop", Workspace: "default", SavedAt: m.stamp(), Databases: databases,
			Volumes: []*checkpointpb.Volume{{Name: "data", BackupId: "ab", Repository: in("lost")}},
			Missing: []*checkpointpb.Missing{{Volume: "data", Path: "lost"}},
		}
	}
	m.withArchivedBucket(withLostVolume("a"), withLostVolume("b", &checkpointpb.Database{Name: "db", Repository: in("whole")}))
	m.ok(m.do(&commandpb.CheckpointsForget{IncompleteIds: []string{"a", "b"}}))
	left := m.store.Read().Checkpoints("", "")
	if len(left) != 1 || len(left[0].Stores()) != 1 || left[0].Stores()[0].GetPath() != "whole" || left[0].IsWhole() || left[0].Missing != nil {
		t.Errorf("got %v", left)
	}
}

func TestANewKeyKeepsTheBackupsSoFar(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	m.saveInBucket("b", 42)
	m.ok(m.do(applyDatabase("d", "db", creating)))
	record := m.store.Read().Database("d")
	m.ok(m.as(node1, &commandpb.DatabaseReport{Id: "d", Full: true, Location: record.GetSpec().Location()}))
	newKey := bucketWithFolder("later")
	newKey.Settings.Recipient, newKey.ReplacedRecipient = "age2", "age1"
	m.pass(time.Second)
	m.ok(m.do(newKey))
	m.refused(errs.Conflict, m.do(newKey))
	m.refused(errs.Conflict, m.do(bucketWithFolder("later")))

	tx := m.store.Read()
	b, db := tx.WorkspaceBackup("shop", "default"), tx.Database("d")
	if !slices.Equal(tx.Bucket().GetEarlierFolders(), []string{"folder"}) || b.Saved.GetId() != "b" || !b.Changed {
		t.Errorf("the bucket is %v, and the backup %v", tx.Bucket(), b.Saved)
	}
	if !strings.Contains(db.GetSpec().Location(), "/later/") || db.ArchiveOf(record) == nil {
		t.Errorf("the database must go on in the new folder, and still reach its archive: %v", db)
	}
	m.ok(m.do(&commandpb.BucketSet{Settings: &bucketpb.Settings{
		Store: &backuppb.Store{Bucket: "other"}, Folder: "new", SealedSecrets: []byte("sealed"), Recipient: "age2",
	}}))
	if m.store.Read().Database("d").ArchiveOf(record) != nil {
		t.Error("after starting over, the database counts on an archive that the cluster cannot read")
	}
}

func TestTheMarkOfARestoredClusterCountsUntilAnAdminClearsIt(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(bucketWithFolder("f1")))
	m.refused(errs.NotFound, m.do(&commandpb.BucketSet{ClearMark: true}))
	sees := func(folder string, want bool) {
		t.Helper()
		m.lead(&commandpb.BucketReport{Folder: "f1", Others: &commandpb.BucketReport_Others{Successor: &bucketpb.Successor{Folder: folder}}})
		if got := m.store.Read().SecondClusterProblem(); (got != "") != want {
			t.Errorf("with the mark in %s, the problem is %q", folder, got)
		}
	}
	sees("f2", true)
	m.ok(m.do(&commandpb.BucketSet{ClearMark: true}))
	sees("f2", false)
	sees("f3", true)
}

func TestDownloadsCountForThirtyDays(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(bucketWithFolder("f")))
	for range 40 {
		m.pass(24 * time.Hour)
		m.ok(m.as(node1, &commandpb.BucketReport{DownloadedBytes: 1}))
		m.ok(m.as(node1, &commandpb.BucketReport{DownloadedBytes: 2}))
	}
	if days := m.store.Read().Bucket().GetDownloads(); len(days) != 30 || days[0].GetBytes() != 3 {
		t.Errorf("got %v", days)
	}
}

func TestLargeSitesAreTestedLessOftenUnlessAnAdminChooses(t *testing.T) {
	const day = 24 * time.Hour
	m := newBackingUp(t)
	m.endUp()
	want := func(every time.Duration) {
		t.Helper()
		if got := backup.TestEvery(m.store.Read().WorkspaceBackup("shop", "default").Status); got != every {
			t.Errorf("it is tested every %s, want %s", got, every)
		}
	}
	m.saveInBucket("b1", 1<<30)
	want(7 * day)
	m.saveInBucket("b2", 200<<30)
	want(35 * day)
	for chosen, every := range map[time.Duration]time.Duration{2 * day: 2 * day, 0: 35 * day} {
		m.ok(m.do(&commandpb.BucketSet{Schedule: &bucketpb.Schedule{TestEvery: durationpb.New(chosen)}}))
		want(every)
	}
}

func TestGatewayKeysEndWithTokensAndWithTime(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(bucketWithFolder("f")))
	keys := func() *bucketpb.GatewayKeys { return m.store.Read().Bucket().GetGatewayKeys() }
	m.ok(m.lead(&commandpb.ManifestReport{Folder: "f"}))
	first := keys().GetIssuedAt().AsTime()
	m.addDeveloper("ann", []string{"shop"})
	m.addDeveloper("bob", nil)
	m.addDeveloper("cat", nil)
	m.pass(time.Hour)
	m.ok(m.as("cat", &commandpb.TokenRevoke{Id: "cat"}))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "ann"}))
	if keys().GetValidFrom() != nil || !keys().GetRevokedAt()["shop"].AsTime().After(first) {
		t.Errorf("after a logout, and the end of a token for one project: %v", keys())
	}
	m.pass(3 * 24 * time.Hour)
	m.ok(m.lead(&commandpb.ManifestReport{Folder: "f"}))
	if !keys().GetValidFrom().AsTime().Equal(first) {
		t.Errorf("after three days: %v", keys())
	}
	m.ok(m.do(&commandpb.TokenRevoke{Id: "bob"}))
	if keys().GetValidFrom().AsTime().Before(keys().GetIssuedAt().AsTime()) {
		t.Errorf("after the end of a token for all projects: %v", keys())
	}
}

func (m *machine) addDeveloper(id string, projects []string, workspaces ...string) {
	m.Helper()
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{
		Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER, Projects: projects, Workspaces: workspaces,
	}}))
}
