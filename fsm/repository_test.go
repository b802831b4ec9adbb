package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/previewpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const repoURL = "https://example.com/a.git"

func follows(workspace, ref string) *gitpb.Branch {
	return &gitpb.Branch{Workspace: workspace, Ref: ref}
}

func (m *machine) applySource(s *gitpb.Source) *commandpb.Result {
	return m.do(&commandpb.ProjectApply{Name: "shop", Source: s})
}

func (m *machine) source() *gitpb.Source { return m.store.Read().Project("shop").GetSource() }

func (m *machine) report(r *gitpb.Report) *commandpb.Result {
	r.Project = "shop"
	if r.Url == "" {
		r.Url = repoURL
	}
	return m.lead(&commandpb.SourceReport{Report: r})
}

func moved(branch *gitpb.Branch, commit, job string) *gitpb.Move {
	branch.Commit = commit
	return &gitpb.Move{Branch: branch, JobId: job}
}

func TestApplyingASourceKeepsWhatIsNotGiven(t *testing.T) {
	m := newShop(t)
	m.refused(errs.Invalid, m.applySource(&gitpb.Source{}))
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Username: "u", Sealed: []byte("s"), SealedWebhook: []byte("w"), HostKeys: []string{"k"}, Branches: []*gitpb.Branch{follows("default", "main")}}))
	m.ok(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "c1", "j1")}}))
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Path: "p", Branches: []*gitpb.Branch{follows("staging", "beta"), follows("a", "")}}))
	want := &gitpb.Source{Url: repoURL, Path: "p", Username: "u", Sealed: []byte("s"), SealedWebhook: []byte("w"), HostKeys: []string{"k"},
		Branches: []*gitpb.Branch{follows("a", ""), {Workspace: "default", Ref: "main", Commit: "c1"}, follows("staging", "beta")}}
	if !proto.Equal(m.source(), want) {
		t.Errorf("the source is %v\nwant %v", m.source(), want)
	}
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{follows("default", "next")}}))
	if b := m.source().GetBranches()[1]; b.GetCommit() != "" {
		t.Errorf("another branch has the commit of the old one: %v", b)
	}
	m.ok(m.applySource(&gitpb.Source{Url: "https://elsewhere.example.com/a"}))
	if s := m.source(); len(s.GetSealed())+len(s.GetHostKeys())+len(s.GetBranches()) > 0 {
		t.Errorf("another server gets the credentials: %v", s)
	}
	many := &gitpb.Source{Url: repoURL}
	for i := range 101 {
		many.Branches = append(many.Branches, follows(fmt.Sprint(i), ""))
	}
	m.refused(errs.Exhausted, m.applySource(many))
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", DeleteSource: true}))
	if m.source() != nil {
		t.Error("the source is not deleted")
	}
}

func TestEachCommitGetsOneJob(t *testing.T) {
	m := newShop(t)
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Path: "p", Branches: []*gitpb.Branch{follows("default", "main")}}))
	version := m.store.Read().Project("shop").GetVersion()
	m.ok(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "c1", "j1")}}))
	m.unchanged(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "c1", "j2")}}))
	m.unchanged(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "old"), "c2", "j3"), moved(follows("gone", "main"), "c2", "j4")}}))
	m.ok(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "c2", "j5")}}))
	tx := m.store.Read()
	if jobs := tx.Jobs(state.JobFilter{}); len(jobs) != 2 || tx.Job("j1").GetState() != jobpb.State_STATE_CANCELED {
		t.Errorf("jobs %v, want that of the first commit, superseded, and that of the second", jobs)
	}
	spec := tx.Job("j5").GetSpec()
	if from := spec.GetSource(); from.GetCommit() != "c2" || from.GetRef() != "main" || from.GetPath() != "p" || from.GetUrl() != repoURL || spec.GetWorkspace() != "default" {
		t.Errorf("the job is %v", spec)
	}
	if tx.Project("shop").GetVersion() != version {
		t.Error("polling changes the version of the project")
	}
	m.refused(errs.Conflict, m.report(&gitpb.Report{Url: "https://old.example.com/a"}))
	m.refused(errs.PermissionDenied, m.do(&commandpb.SourceReport{Report: &gitpb.Report{Project: "shop", Url: repoURL}}))
}

func TestProblemsAndRequestsOfPolls(t *testing.T) {
	m := newShop(t)
	m.refused(errs.NotFound, m.as(node1, &commandpb.SourceAsk{Project: "shop"}))
	m.ok(m.applySource(&gitpb.Source{Url: repoURL}))
	m.ok(m.as(node1, &commandpb.SourceAsk{Project: "shop"}))
	m.ok(m.as(node1, &commandpb.SourceAsk{Project: "shop"}))
	m.ok(m.report(&gitpb.Report{Answered: 1}))
	if s := m.source(); s.GetAsked() != 2 || s.GetAnswered() != 1 {
		t.Errorf("the source is %v", s)
	}
	m.ok(m.report(&gitpb.Report{Problem: "down"}))
	since := timestamppb.New(m.now)
	m.pass(time.Minute)
	m.unchanged(m.report(&gitpb.Report{Problem: "down"}))
	m.ok(m.report(&gitpb.Report{Problem: "still down"}))
	if s := m.source(); s.GetProblem() != "still down" || !proto.Equal(s.GetProblemSince(), since) || s.GetAnswered() != 1 {
		t.Errorf("the source is %v", s)
	}
	m.ok(m.report(&gitpb.Report{Answered: 9}))
	if s := m.source(); s.GetProblem() != "" || s.GetProblemSince() != nil || s.GetAnswered() != 2 {
		t.Errorf("the source is %v", s)
	}
}

func TestTheFirstPollDoesNotRepeatAUsersDeployment(t *testing.T) {
	m := newShop(t)
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{follows("default", "main")}}))
	m.ok(m.do(&commandpb.JobSubmit{Id: "reviewed", Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default",
		Source: &deploymentpb.Source{Url: repoURL, Ref: "main", Commit: "a"},
	}}))
	m.unchanged(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "a", "again")}}))
	m.ok(m.report(&gitpb.Report{Moves: []*gitpb.Move{moved(follows("default", "main"), "b", "pushed")}}))
	if m.store.Read().Job("pushed") == nil {
		t.Error("the next commit is not deployed")
	}
}

func TestASwitchDecidesAboutPreviewsUntilABlockDoes(t *testing.T) {
	m := newShop(t)
	m.ok(m.applySource(&gitpb.Source{Url: repoURL, Branches: []*gitpb.Branch{follows("default", "main")}}))
	set := func(settings *previewpb.Settings) *commandpb.PreviewConfigure {
		return &commandpb.PreviewConfigure{Project: "shop", Settings: settings}
	}
	on, block := &previewpb.Settings{BySwitch: true, Limit: 5}, &previewpb.Settings{Limit: 2}
	m.ok(m.do(set(on)))
	m.ok(m.do(set(nil)))
	m.ok(m.do(set(on)))
	m.refused(errs.Conflict, m.do(set(block)))

	push := m.startAlone("push", &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default",
		Source: &deploymentpb.Source{Url: repoURL, Ref: "main"},
	})
	m.unchanged(m.as(push, set(nil)))
	m.ok(m.as(push, set(block)))
	m.refused(errs.Conflict, m.do(set(on)))
	m.refused(errs.Conflict, m.do(set(nil)))
}

func TestOnlyTheLeaderReportsReleasesAndOnlyWhileTheCheckIsOn(t *testing.T) {
	m := newShop(t)
	found := &commandpb.MachineSettingsSet{ReleaseCheck: &machinepb.ReleaseCheck{Release: "9.0.0"}}
	turn := func(on bool) {
		m.ok(m.do(&commandpb.MachineSettingsSet{Change: &machinepb.SetSettingsRequest{ReleaseCheck: &on}}))
	}
	check := func() *machinepb.ReleaseCheck { return m.store.Read().MachineSettings().GetReleaseCheck() }
	m.refused(errs.PermissionDenied, m.do(found))
	m.ok(m.lead(found))

	turn(false)
	m.unchanged(m.lead(found))
	if check() != nil {
		t.Errorf("the check is off, and has %v", check())
	}
	turn(true)
	if due := check().GetDueAt().AsTime(); !due.Equal(m.now) {
		t.Errorf("the check is due at %s, want now", due)
	}
}
