package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
)

// withArchivedBucket gives the state a bucket, and checkpoints in it.
func (m *machine) withArchivedBucket(checkpoints ...*checkpointpb.Checkpoint) *machine {
	entry := m.store.Begin()
	state.Put(entry.Command(), &bucketpb.Settings{Folder: "old", Store: &backuppb.Store{Bucket: "acme"}})
	for _, c := range checkpoints {
		state.Put(entry.Command(), c)
	}
	m.index++
	entry.Commit(m.index, m.now)
	return m
}

// rebuild makes the state that of a new cluster with the node n1.
func (m *machine) rebuild(isTrial bool) {
	restore := &bucketpb.Restore{Trial: isTrial, Sites: m.store.Read().SitesToRestore()}
	fsm.Rebuild{Folder: "new", Store: m.store.Read().Bucket().GetStore(), Restore: restore}.Apply(m.store)
	m.index++
	if nodes := m.store.Read().Nodes(); len(nodes) > 0 {
		m.Errorf("the state still has the servers %v", nodes)
	}
	m.ok(m.as(node1, &commandpb.Recover{Epoch: m.store.Meta().Epoch + "z", Node: bootstrapCommand().GetNode()}))
}

func TestRebuildKeepsTheDecisionAboutPatching(t *testing.T) {
	for _, want := range []*machinepb.Settings{{PatchWindow: "sun 03:00 UTC"}, {PatchingDeclined: true}} {
		m := newShop(withoutTwin{t}).withArchivedBucket()
		entry := m.store.Begin()
		state.Put(entry.Command(), want)
		m.index++
		entry.Commit(m.index, m.now)
		m.rebuild(false)
		if got := m.store.Read().MachineSettings(); !proto.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestRebuildLeavesNothingOfTheMachinesAndMarksAllData(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := newShop(withoutTwin{t}).withMachines("m0", "m1").withStores("m0", "m1")
		m.withWorkspaceJobs()
		m.ok(m.do(previewsFrom("")))
		m.withLocks().withVolume().serveSchedules("cron", reportSpec(1))
		for range rapid.IntRange(0, 60).Draw(r, "commands") {
			m.apply(drawer{r, m}.command(nil))
		}
		before := m.withArchivedBucket().store.Read()
		m.rebuild(false)
		loaded := emptyMachine(t)
		m.restoreTo(loaded)
		tx := loaded.store.Read()

		isUser := func(t *authpb.Token) bool { return t.GetKind() == authpb.TokenKind_TOKEN_KIND_USER }
		shop := &apppb.Ref{Project: "shop"}
		left := []int{
			len(tx.Machines()), len(tx.Runners()), len(tx.Jobs(state.JobFilter{})), len(tx.Databases(nil)),
			len(tx.AllCopies()), len(tx.Project("shop").GetVolumes()), len(tx.Deployments(shop, true, 0)),
			len(tx.Instances(shop, "", true)), len(tx.Schedules(nil)), len(tx.Forks("")), len(tx.Previews("")),
			len(slices.DeleteFunc(tx.Tokens(), isUser)), int(tx.MachineSettings().GetNetwork()),
		}
		if slices.Max(left) > 0 || tx.Token(userToken) == nil {
			r.Fatalf("rows are left, or the user's token is gone: %v", left)
		}
		var withData []string
		for _, v := range before.Project("shop").GetVolumes() {
			withData = append(withData, v.GetWorkspace())
		}
		for _, db := range before.Databases(shop) {
			withData = append(withData, db.GetApp().GetWorkspace())
		}
		for _, workspace := range withData {
			if tx.Unrestored("shop", workspace) == before.IsDisposable("shop", workspace) {
				r.Fatalf("workspace %s has the restore %v", workspace, tx.WorkspaceRestore("shop", workspace))
			}
		}
	})
}

func TestRestoredClusterWaitsForTheJobsOfItsNewestSavedCheckpoints(t *testing.T) {
	for _, isTrial := range []bool{false, true} {
		m := newShop(t).withVolume()
		m.withArchivedBucket(
			&checkpointpb.Checkpoint{Id: "c1", Project: "shop", Workspace: "default", SavedAt: m.stamp()},
			&checkpointpb.Checkpoint{Id: "c2", Project: "shop", Workspace: "default", SavedAt: m.stamp()},
			&checkpointpb.Checkpoint{Id: "c3", Project: "shop", Workspace: "default"},
			&checkpointpb.Checkpoint{Id: "c4", Project: "shop", Workspace: "destroyed", SavedAt: m.stamp()},
		).rebuild(isTrial)
		bucket := m.store.Read().Bucket()
		got := fmt.Sprint(bucket.GetEarlierFolders(), bucket.GetManifestCheckpoints(), len(m.store.Read().Checkpoints("", "")))
		if got != "[old] [c2] 3" || !slices.Contains(bucket.GetRestore().GetSites()[0].GetLeftOut(), "volume data is newer than the backup") {
			t.Fatalf("got %s in %v", got, bucket)
		}
		m.unchanged(m.lead(&commandpb.RestoreEnd{}))
		m.ok(m.do(&commandpb.JobSubmit{Id: "back", Spec: &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_WORKSPACE_RESTORE, Project: "shop", Workspace: "default",
			Checkpoint: &jobpb.CheckpointWork{Id: "c2"},
		}}))
		m.unchanged(m.lead(&commandpb.RestoreEnd{}))
		m.ok(m.do(&commandpb.JobCancel{Id: "back"}))
		m.refused(errs.PermissionDenied, m.do(&commandpb.RestoreEnd{}))
		m.lead(&commandpb.RestoreEnd{})
		tx := m.store.Read()
		if tx.Bucket().Restoring() != isTrial || !tx.Unrestored("shop", "default") || tx.SitesToRestore()[0].GetCheckpointId() != "c2" {
			t.Errorf("after the job, the bucket is %v, and the sites are %v", tx.Bucket(), tx.SitesToRestore())
		}
	}
}

func TestFailedManifestStillProtectsTheCheckpointsOfTheLastOne(t *testing.T) {
	m := newShop(t).withArchivedBucket()
	m.ok(m.lead(&commandpb.ManifestReport{Folder: "old", TakenAt: m.stamp(), CheckpointIds: []string{"c1"}}))
	m.ok(m.lead(&commandpb.ManifestReport{Folder: "old", CheckpointIds: []string{"c2"}, Error: "full"}))
	m.unchanged(m.lead(&commandpb.ManifestReport{Folder: "older", CheckpointIds: []string{"c3"}}))
	m.refused(errs.PermissionDenied, m.do(&commandpb.ManifestReport{Folder: "old"}))
	bucket := m.store.Read().Bucket()
	if !slices.Equal(bucket.GetManifestCheckpoints(), []string{"c1"}) || bucket.GetManifests().GetBackupFailure().GetError() != "full" {
		t.Errorf("the bucket is %v", bucket)
	}
}

func TestDataThatIsNewerThanTheBackupStartsEmptyOnlyOnTheUsersWord(t *testing.T) {
	m := newShop(t).withVolume().withSavedCheckpoint()
	m.ok(m.do(applyDatabase("lost", "db", creating)))
	m.withArchivedBucket().rebuild(false)
	job := m.startAlone("back", restoreInto("default"))
	m.ok(m.as(job, restoredFiles()))
	m.ok(m.as(job, advanceTo(deploying)))
	m.ok(m.as(job, advanceTo(restored)))
	m.failJob("back")

	m.ok(m.do(deployIn("default", "without", "")))
	with := deployIn("default", "with", "")
	with.Deployment.Storage = &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{{Name: "data", Source: "shop_data"}}}
	for _, result := range []*commandpb.Result{m.do(with), m.do(applyDatabase("empty", "db", creating))} {
		if refusal := result.GetError().String(); !strings.Contains(refusal, "lacks database db, volume data, which") {
			t.Errorf("the refusal is %s", refusal)
		}
	}
	word := restoreInto("default")
	word.Checkpoint = &jobpb.CheckpointWork{StartEmpty: true}
	m.startAlone("word", word)
	m.ok(m.do(with))
	m.ok(m.do(applyDatabase("empty", "db", creating)))
}

func TestAPlainVolumeOfALostClusterIsRestored(t *testing.T) {
	m := newShop(t).withVolume().withSavedCheckpoint(&checkpointpb.Volume{Name: "data", BackupId: "d"})
	m.withArchivedBucket().rebuild(false)
	job := m.startAlone("back", restoreInto("default"))
	data := restoredFiles()
	data.Request.Volume.Name = "data"
	for _, step := range []*commandpb.RestoreAdvance{data, restoredFiles(), advanceTo(deploying), advanceTo(restored)} {
		m.ok(m.as(job, step))
	}
	tx := m.store.Read()
	if lost := tx.WorkspaceRestore("shop", "default").Lost(); lost != "" || tx.Project("shop").Volume("default", "data") == nil {
		t.Errorf("%q is still lost, and the volumes are %v", lost, tx.Project("shop").GetVolumes())
	}
}
