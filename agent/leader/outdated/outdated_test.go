package outdated

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/api/recipepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// shop serves the build "one" of the tag web:1, and has a runner. Its clock begins on a Saturday at midnight.
type shop struct {
	*testing.T
	*rpctest.Fixture
	lastJob string
}

func withShop(t *testing.T, test func(s *shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &shop{T: t, Fixture: rpctest.New(t)}
		s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
		s.serve(&deploymentpb.Origin{Name: "web:1", Digest: "one"})
		s.due(0, "")
		s.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
			Id: "r", Name: "a", Host: "a", NodeId: s.NodeID, NodeBoot: s.BootID, Generation: 1, Build: &versionpb.Build{Release: "0.4.0"},
		}}})
		test(s)
	})
}

func (s *shop) serve(origin *deploymentpb.Origin) {
	d := &deploymentpb.Deployment{Id: ids.New(), App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}, Plugin: "docker"}
	sequence := s.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: d}}).GetSequence()
	s.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: d.Id}})
	recipe := &recipepb.Recipe{Image: "image", Sealed: []byte("x"), Origin: origin}
	s.Do(&commandpb.Command_RecipePut{RecipePut: &commandpb.RecipePut{Id: d.Id, Recipe: recipe}})
	rpctest.Put(s.Fixture, &deploymentpb.Release{
		Id: d.Id, App: d.App, Sequence: sequence, DeploymentId: d.Id, Status: deploymentpb.Status_STATUS_SUCCEEDED,
	})
}

// due lets time pass, applies the plan, and compares the verbs of the jobs that it has queued or canceled.
func (s *shop) due(after time.Duration, want string) {
	s.Helper()
	<-time.After(after)
	got := ""
	for _, kind := range plan(s.Store.Read(), time.Now(), true) {
		s.lastJob = s.Lead(kind).GetIds()[0]
		job := s.Store.Read().Job(s.lastJob)
		if job.GetCancelRequested() {
			got += "cancel "
		}
		got += job.GetSpec().Verb()
	}
	if got != want {
		s.Fatalf("after %s, %q is due, want %q", after, got, want)
	}
}

// finds ends the last job with the newest digest of web:1.
func (s *shop) finds(newest string, more ...*outdatedpb.Finding) {
	fence := &deploymentpb.Fence{JobId: s.lastJob, Attempt: 1}
	assign := &commandpb.JobAssign{Id: s.lastJob, RunnerId: "r", Credential: &jobpb.Credential{SecretHash: []byte("x")}}
	s.Lead(&commandpb.Command_JobAssign{JobAssign: assign})
	findings := append(more, &outdatedpb.Finding{Name: "web", Tag: "web:1", Digest: "one", NewestDigest: newest})
	report := &commandpb.ImagesReport{Request: &outdatedpb.ReportRequest{Fence: fence, Findings: findings}}
	_, err := s.Apply(s.Context(), &commandpb.Command{
		RequestId: ids.New(), TokenId: commandpb.JobTokenID(s.lastJob, 1), Kind: &commandpb.Command_ImagesReport{ImagesReport: report},
	})
	must.NoError(s, err)
	s.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_SUCCEEDED}})
}

func (s *shop) shows(name, summary, note string) *outdatedpb.Image {
	s.Helper()
	image := s.Store.Read().Images("shop", "default").Image(name)
	if image.Summary() != summary || !strings.Contains(image.GetNote()+image.Failure(), note) {
		s.Fatalf("want %q and %q: %v", summary, note, image)
	}
	return image
}

func (s *shop) setWindow(start string) {
	request := &outdatedpb.ConfigureRequest{Project: "shop", Workspace: "default", DailyOff: new(true), Window: &outdatedpb.Window{Start: start}}
	s.Do(&commandpb.Command_ImagesConfigure{ImagesConfigure: &commandpb.ImagesConfigure{Request: request}})
}

func TestDailyChecksLeaveOneJobAndHideNoFailure(t *testing.T) {
	withShop(t, func(s *shop) {
		s.shows("web", "unknown", "not been checked")
		s.due(0, "outdated")
		s.due(time.Minute, "")
		s.finds("one")
		seen := s.shows("web", "up to date", "").GetFirstSeenAt().AsTime()
		s.due(23*time.Hour, "")
		s.due(61*time.Minute, "outdated")
		s.due(3*time.Hour, "cancel outdated")
		s.shows("web", "unknown", "without a result")
		s.due(time.Hour, "")
		s.due(checkEvery, "outdated")
		s.finds("one")
		if again := s.shows("web", "up to date", "").GetFirstSeenAt().AsTime(); !again.Equal(seen) {
			s.Errorf("the build was first seen at %s, and now at %s", seen, again)
		}
		if jobs := s.Store.Read().Jobs(state.JobFilter{}); len(jobs) != 1 {
			s.Errorf("%d jobs are listed", len(jobs))
		}
	})
}

func TestFindingsAreComparedWithWhatServesNow(t *testing.T) {
	withShop(t, func(s *shop) {
		rpctest.Put(s.Fixture, &databasepb.Database{
			Id: "db", App: &apppb.Ref{Project: "shop", App: "db", Workspace: "default"}, State: databasepb.State_STATE_READY,
			Spec: &databasepb.Spec{BaseImage: "postgres:17", BaseDigest: "old"},
		})
		s.due(0, "outdated")
		s.finds("two", &outdatedpb.Finding{Name: "db", Tag: "postgres:17", Digest: "old", NewestDigest: "new"})
		s.shows("db", "newer build", "")
		for _, step := range []struct {
			origin        *deploymentpb.Origin
			summary, note string
		}{
			{&deploymentpb.Origin{Name: "web:1", Digest: "two"}, "up to date", ""},
			{&deploymentpb.Origin{Name: "web:1", Digest: "one"}, "newer build", "tried before"},
			{&deploymentpb.Origin{Name: "web:1", Digest: "three"}, "unknown", "has changed"},
			{&deploymentpb.Origin{Name: "web:2", Digest: "two"}, "unknown", "not been checked"},
			{&deploymentpb.Origin{Name: "web:1", Digest: "one", PullPolicy: "never"}, "skipped", "never"},
			{&deploymentpb.Origin{Name: "web:1"}, "skipped", "not from a registry"},
			{&deploymentpb.Origin{Id: "built"}, "skipped", "builds"},
		} {
			s.serve(step.origin)
			s.shows("web", step.summary, step.note)
		}
	})
}

func TestAnUpdateIsQueuedOnceInEachWindowAndNeverOutside(t *testing.T) {
	const week = 7 * 24 * time.Hour
	withShop(t, func(s *shop) {
		s.setWindow("sun 03:00")
		s.due(26*time.Hour, "")
		s.due(61*time.Minute, "update")
		s.due(time.Minute, "")
		s.finds("one")
		s.due(time.Minute, "")
		s.due(week, "update")
		s.due(outdatedpb.WindowLength, "cancel update")
		s.due(week, "") // The cluster has had no leader during this window.
		s.due(week-time.Hour, "update")
		s.setWindow("")
		s.due(0, "cancel update")
		s.due(week, "")
	})
}
