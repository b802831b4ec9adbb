package ui

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
)

const (
	shopBackups = "/projects/shop/backups"
	shopRestore = "/projects/shop/restore"
)

// keepFiles gives the volume of startWithCopies a backup on the machines, and returns that.
func (n *node) keepFiles(volumeID string, age time.Duration) *copiespb.Snapshot {
	volume := n.Store.Read().Copies(volumeID)
	at := time.Now().Add(-age)
	snapshot := &copiespb.Snapshot{
		Id: ids.At(at), Kind: copiespb.Snapshot_KIND_DEPLOYMENT, App: "web", Version: uint64(len(volume.GetSnapshots()) + 2),
		CreatedAt: timestamppb.New(at), Round: &copiespb.Round{Generation: 1, Sequence: 1},
	}
	volume = proto.CloneOf(volume)
	volume.Snapshots = append(volume.Snapshots, snapshot)
	rpctest.Put(n.Fixture, volume)
	return snapshot
}

// queuedJobs returns the jobs of the project that wait.
func (n *node) queuedJobs() []*jobpb.Job {
	return slices.DeleteFunc(n.Store.Read().JobsOfProject("shop"), func(j *jobpb.Job) bool {
		return j.GetState() != jobpb.State_STATE_QUEUED
	})
}

// send posts a form, and returns the path to which it leads.
func (b *visitor) send(path string, form url.Values) string {
	b.t.Helper()
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer := b.do(r)
	b.text(answer, http.StatusSeeOther)
	return answer.Header.Get("Location")
}

// link returns the target of the first link with a text.
func (b *visitor) link(path, text string) string {
	b.t.Helper()
	page := b.get(path, http.StatusOK)
	match := regexp.MustCompile(`href="([^"]*)"[^>]*>` + text).FindStringSubmatch(page)
	if match == nil {
		b.t.Fatalf("there is no link %q in\n%s", text, page)
	}
	return match[1]
}

func TestAProjectShowsItsNewestBackupsAndLeadsToAll(t *testing.T) {
	n, id := startWithCopies(t)
	oldest := n.keepFiles(id, 100*time.Hour)
	for hours := range 69 {
		n.keepFiles(id, time.Duration(70-hours)*time.Hour)
	}
	rpctest.Put(n.Fixture, &deploymentpb.Release{
		Id: ids.New(), App: web, Sequence: 1, DeploymentSequence: 71, Status: deploymentpb.Status_STATUS_SUCCEEDED,
		CreatedAt: timestamppb.New(time.Now().Add(-150 * time.Minute)),
	})
	b := n.open(n.User)
	project := b.get("/p/shop", http.StatusOK)
	if !regexp.MustCompile(`(?s)update of web/v71.*Released.*web v71.*update of web/v70`).MatchString(project) {
		t.Errorf("the release is not between its backups:\n%s", project)
	}
	b.has(project, false, "update of web/v60")
	all := b.get(b.link("/p/shop", "All backups"), http.StatusOK)
	b.has(all, true, "update of web/v2<", oldest.GetCreatedAt().AsTime().Format("Monday, January 2"), "on the machines")
	b.has(b.get(dataVolume, http.StatusOK), false, "web/v2", "napshot")

	entry := shopBackups + "/" + oldest.GetId()
	b.has(b.get(entry, http.StatusOK), true, "cannot restore the whole site", "Restore volume data", "files?backup="+oldest.GetId())
	viewer := n.open(n.UserWith(authpb.Role_ROLE_VIEWER))
	viewer.has(viewer.get(entry, http.StatusOK)+viewer.get(shopBackups, http.StatusOK), false, "/restore", "Back up now")
	b.get(shopBackups+"/"+ids.New(), http.StatusNotFound)
	b.get(dataVolume+"/files?backup=", http.StatusNotFound)
	b.has(b.get("/projects/typo/backups", http.StatusNotFound), true, "no project typo")
}

func TestARestoreStartsWhatWasShownOnce(t *testing.T) {
	n, id := startWithCopies(t)
	shown := n.keepFiles(id, time.Hour)
	b := n.open(n.User)
	choose := shopRestore + "/choose?target=data:/a.jpg"
	b.has(b.post(choose, url.Values{"subject": {""}, "at": {"3h ago"}}, http.StatusNotFound), true, "has no backup until", `value="3h ago"`)
	question := b.send(choose, url.Values{"subject": {""}})
	b.has(b.get(question, http.StatusOK), true, "data:/a.jpg comes back from backup "+shortID(shown.GetId()), "Restore it?")
	form := b.dialog(question, "")
	n.keepFiles(id, time.Minute)

	n.open(n.UserWith(authpb.Role_ROLE_VIEWER)).post(question, form, http.StatusForbidden)
	page := b.send(question, form)
	equal(t, b.send(question, form), page)
	jobs := n.queuedJobs()
	slices.SortFunc(jobs, func(a, b *jobpb.Job) int { return strings.Compare(a.GetSpec().GetAfter(), b.GetSpec().GetAfter()) })
	if len(jobs) != 2 || !jobs[0].GetSpec().BacksUpWorkspace() || jobs[1].GetSpec().GetAfter() != jobs[0].GetId() {
		t.Fatalf("want a backup and then a restore, got %v", jobs)
	}
	equal(t, timeParameter(jobs[1].GetSpec().GetBackupAt()), timeParameter(shown.GetCreatedAt()))
	b.has(b.get(page, http.StatusOK), true, "Restore data:/a.jpg of shop", jobs[1].GetId())

	// Without its backup, the restore ends too. With force it cannot be undone, so it needs the name.
	b.post("/jobs/"+jobs[0].GetId()+"/cancel", nil, http.StatusSeeOther)
	options := b.link(page, "Try again")
	b.has(b.get(options, http.StatusOK), true, "the restore then goes on without that")
	forced := b.send(options, url.Values{"subject": {""}, "force": {"on"}})
	b.has(b.post(forced, b.dialog(forced, ""), http.StatusBadRequest), true, "No backup of the present state is made first")
	b.send(forced, b.dialog(forced, "data"))
	if jobs := n.queuedJobs(); len(jobs) != 1 || jobs[0].GetSpec().GetFiles().GetPath() != "a.jpg" {
		t.Errorf("want only the restore, got %v", jobs)
	}
	unforced := b.send(b.link(forced, "More options"), url.Values{"subject": {""}})
	b.has(b.get(unforced, http.StatusOK), true, "becomes a backup first")
}

func TestAnOldOrBrokenQuestionIsAskedAgain(t *testing.T) {
	n, id := startWithCopies(t)
	n.keepFiles(id, time.Hour)
	b := n.open(n.User)
	const question = shopRestore + "?target=data"
	planID, plan, _ := strings.Cut(b.dialog(question, "").Get("subject"), " ")
	for _, subject := range []string{"", planID + " ", planID + " !", ids.At(time.Now().Add(-2*planLifetime)) + " " + plan} {
		b.has(b.post(question, url.Values{"subject": {subject}}, http.StatusConflict), true, "nothing was done", "Restore it?")
	}
	b.get(question+":/gr%FC", http.StatusBadRequest)
	if jobs := n.queuedJobs(); len(jobs) > 0 {
		t.Errorf("these jobs have started: %v", jobs)
	}
}

func TestACopyReplacesNothing(t *testing.T) {
	n, id := startWithCopies(t)
	entry := shopBackups + "/" + n.keepFiles(id, time.Hour).GetId()
	b := n.open(n.User)
	choose := b.link(entry, "Open a copy")
	b.has(b.post(choose, url.Values{"subject": {""}, "as": {"data"}}, http.StatusConflict), true, "a volume data already")
	question := b.send(choose, url.Values{"subject": {""}, "as": {"old"}})
	b.has(b.get(question, http.StatusOK), false, "Restore it?", "to confirm")
	b.has(b.get(b.send(question, b.dialog(question, "")), http.StatusOK), true, "Restore a copy of volume data")
	equal(t, n.queuedJobs()[0].GetSpec().GetFiles().GetRestore().GetToVolume(), "old")
}

func TestADestroyedProjectComesBack(t *testing.T) {
	n, _ := startWithCopies(t)
	rpctest.Put(n.Fixture, &checkpointpb.Checkpoint{
		Id: ids.New(), Project: "blog", Workspace: "default", TakenAt: timestamppb.Now(), SavedAt: timestamppb.Now(),
		Reason: backuppb.Reason_REASON_REMOVAL, Apps: []*checkpointpb.App{{Name: "web", Version: 3, HasRecipe: true}},
	})
	b := n.open(n.User)
	question := b.link(b.link("/projects/blog/backups", "Backup before the removal"), "Restore")
	b.has(b.get(b.send(question, b.dialog(question, "")), http.StatusOK), true, "Restore blog", "Queued")
}

func TestBackUpNowNeedsNoBucket(t *testing.T) {
	n, _ := startWithCopies(t)
	b := n.open(n.User)
	b.has(b.get("/p/shop", http.StatusOK), true, "Back up now", "no backups yet")
	b.has(b.get(b.send(shopBackups, nil), http.StatusOK), true, "Back up shop")
	if work := n.queuedJobs()[0].GetSpec().GetBackup(); !work.GetOnMachines() || work.GetReason() != backuppb.Reason_REASON_REQUEST {
		t.Errorf("the job has %v", work)
	}
}

func TestUndoAsksForWhatTheClusterHasPlanned(t *testing.T) {
	for want, undo := range map[string]*historypb.PlanRequest{
		"":                                     nil,
		shopRestore + "?id=B&target=&force=on": {Id: "B", Force: true},
		shopRestore + "?id=B&target=data%3A%2Fa.jpg&delete=on": {Id: "B", Target: "data:/a.jpg", Delete: true},
	} {
		b := &backupView{&historypb.Backup{Undo: undo}, web}
		equal(t, b.Undo(), want)
	}
}
