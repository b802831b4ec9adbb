package fsm_test

import (
	"slices"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
)

// newFollower has the app "web", which serves the build "sha256:1" of the tag "wiki:1".
func newFollower(t *testing.T) *machine {
	m := newShop(t)
	m.servesTag("v1", "wiki@sha256:1")
	recipe := putRecipe("v1", "wiki@sha256:1", "content")
	recipe.Recipe.Origin = &deploymentpb.Origin{Name: "wiki:1", Digest: "sha256:1"}
	m.ok(m.do(recipe))
	return m
}

func specOfWorkspace(operation jobpb.Operation) *jobpb.Spec {
	return &jobpb.Spec{Operation: operation, Project: "shop", Workspace: "default"}
}

// findingsOf is a job's report of the newest build of "wiki:1", and of an app that does not serve.
func findingsOf(job, newest, failure string) *commandpb.ImagesReport {
	return &commandpb.ImagesReport{Request: &outdatedpb.ReportRequest{Fence: fenceOf(job, 1), Findings: []*outdatedpb.Finding{
		{Name: "web", Tag: "wiki:1", Digest: "sha256:1", NewestDigest: newest, Error: failure},
		{Name: "api", Tag: "api:1", NewestDigest: newest},
	}}}
}

func (m *machine) wantImage(want outdatedpb.State, firstSeen time.Time) {
	m.Helper()
	image := m.store.Read().Images("shop", "default").Image("web")
	if image.GetState() != want || !image.GetFirstSeenAt().AsTime().Equal(firstSeen) {
		m.Errorf("the image is %v, want %v and a build that was first seen at %v", image, want, firstSeen)
	}
}

func TestAnOutageOfTheRegistryDoesNotMakeABuildYounger(t *testing.T) {
	m := newFollower(t)
	job := m.startAlone("check", specOfWorkspace(jobpb.Operation_OPERATION_OUTDATED))
	m.ok(m.as(job, findingsOf("check", "sha256:1", "")))
	m.wantImage(outdatedpb.State_STATE_CURRENT, m.now)

	m.pass(time.Hour)
	published := m.now
	m.ok(m.as(job, findingsOf("check", "sha256:2", "")))
	m.wantImage(outdatedpb.State_STATE_OUTDATED, published)
	m.pass(time.Hour)
	m.ok(m.as(job, findingsOf("check", "", "no answer")))
	m.wantImage(outdatedpb.State_STATE_UNKNOWN, published)
	m.ok(m.as(job, findingsOf("check", "sha256:2", "")))
	m.wantImage(outdatedpb.State_STATE_OUTDATED, published)
	if record := m.store.Read().ImageRecord("shop", "default"); record.Image("api") != nil {
		t.Errorf("an app that does not serve is recorded in %v", record)
	}
}

func TestOnlyJobsAboutImagesReportThemAndAnUpdateRemembersWhatItTries(t *testing.T) {
	m := newFollower(t)
	m.refused(errs.PermissionDenied, m.as(m.startAlone("up", upOfAllApps()), findingsOf("up", "sha256:2", "")))
	m.failJob("up")
	trying := findingsOf("update", "sha256:2", "")
	trying.Request.Trying = true
	m.ok(m.as(m.startAlone("update", specOfWorkspace(jobpb.Operation_OPERATION_UPDATE)), trying))
	if image := m.store.Read().Images("shop", "default").Image("web"); !slices.Equal(image.GetTried(), []string{"sha256:1", "sha256:2"}) {
		t.Errorf("the image is %v", image)
	}
}

func TestAnAcquittedBuildCountsAsUntried(t *testing.T) {
	m := newFollower(t)
	job := m.startAlone("update", specOfWorkspace(jobpb.Operation_OPERATION_UPDATE))
	builds := map[string]string{"web": "sha256:2"}
	m.ok(m.as(job, &commandpb.ImagesReport{Request: &outdatedpb.ReportRequest{Fence: fenceOf("update", 1), Tried: builds}}))
	m.ok(m.as(job, &commandpb.ImagesReport{Request: &outdatedpb.ReportRequest{Fence: fenceOf("update", 1), Acquitted: builds}}))
	if image := m.store.Read().Images("shop", "default").Image("web"); !slices.Equal(image.GetTried(), []string{"sha256:1"}) {
		t.Errorf("the image is %v", image)
	}
}

func TestTheDailyCheckAndTheWeeklyWindowAreSetSeparately(t *testing.T) {
	m := newFollower(t)
	configure := func(workspace string, dailyOff *bool, window *outdatedpb.Window) *commandpb.Result {
		request := &outdatedpb.ConfigureRequest{Project: "shop", Workspace: workspace, DailyOff: dailyOff, Window: window}
		return m.do(&commandpb.ImagesConfigure{Request: request})
	}
	has := func(dailyOff bool, start string) {
		t.Helper()
		if record := m.store.Read().ImageRecord("shop", "default"); record.GetDailyOff() != dailyOff || record.GetWindow().GetStart() != start {
			t.Errorf("the record is %v, want %v and %q", record, dailyOff, start)
		}
	}
	m.refused(errs.NotFound, configure("unknown", new(true), nil))
	m.ok(configure("default", nil, &outdatedpb.Window{Start: "Sun 03:00"}))
	has(false, "Sun 03:00")
	m.ok(configure("default", new(true), nil))
	has(true, "Sun 03:00")
	m.ok(configure("default", nil, &outdatedpb.Window{}))
	has(true, "")
}

func TestAgesSurviveLaterChecksAndEndWithTheBuild(t *testing.T) {
	m := newFollower(t)
	job := m.startAlone("check", specOfWorkspace(jobpb.Operation_OPERATION_OUTDATED))
	check := func(newest, failure string, followed ...*outdatedpb.Version) *outdatedpb.Image {
		m.pass(time.Hour)
		report := findingsOf("check", newest, failure)
		report.Request.Findings[0].Followed = followed
		m.ok(m.as(job, report))
		return m.store.Read().Images("shop", "default").Image("web")
	}
	version := func(digest string) *outdatedpb.Version { return &outdatedpb.Version{Number: "1.1", Digest: digest} }
	check("sha256:2", "", version("sha256:a"))
	first := m.now
	check("", "no answer")
	image := check("sha256:3", "", version("sha256:a"))
	if !image.GetOutdatedSince().AsTime().Equal(first) || !image.GetFinding().Version("1.1").GetFirstSeenAt().AsTime().Equal(first) {
		t.Errorf("want both ages from %v, and got %v", first, image)
	}
	image = check("sha256:1", "", version("sha256:b"))
	if image.GetOutdatedSince() != nil || !image.GetFinding().Version("1.1").GetFirstSeenAt().AsTime().Equal(m.now) {
		t.Errorf("want a current image and a new version, and got %v", image)
	}
}

func TestAnOlderRunnerDoesNotDeployAnAppThatHasFollowedItsTag(t *testing.T) {
	m := newShop(t)
	followed := deployIn("default", "v1", "")
	followed.Deployment.Storage = &deploymentpb.Storage{FileImage: "wiki:1.2.3", Image: "wiki:1.3.0"}
	m.ok(m.do(followed))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: "v1"}))
	m.ok(m.do(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "v1", App: shopRef(), DeploymentId: "v1"}}))
	m.ok(m.do(&commandpb.ReleaseFinish{Id: "v1"}))
	deployWith := func(release string) *commandpb.Result {
		runner := &runnerpb.Runner{Id: release, Name: release, Host: "h", Slots: 2, NodeId: "n1", NodeBoot: "boot1", Generation: 1}
		runner.Build = &versionpb.Build{Release: release}
		m.ok(m.as(node1, &commandpb.RunnerAttach{Runner: runner}))
		m.running(release, release, specOfWorkspace(jobpb.Operation_OPERATION_UP))
		defer m.failJob(release)
		next := deployIn("default", release, "")
		next.Deployment.Fence = fenceOf(release, 1)
		return m.as(commandpb.JobTokenID(release, 1), next)
	}
	m.refused(errs.Conflict, deployWith("0.5.0"))
	m.ok(deployWith("0.6.0"))
}
