package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
)

func hostedAt(url, kind string) *gitpb.Source {
	return &gitpb.Source{Url: url, Sealed: []byte("password"), Host: &gitpb.Host{Kind: kind}}
}

func upFromGit(id string) *commandpb.JobSubmit {
	source := &deploymentpb.Source{Url: repoURL, Commit: id}
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default", Source: source}
	return &commandpb.JobSubmit{Id: id, Spec: spec}
}

func newHostedShop(t testing.TB) *machine {
	m := newShop(t)
	m.ok(m.applySource(hostedAt(repoURL, gitpb.Gitea)))
	return m
}

func (m *machine) posts() []*notifypb.Post { return m.store.Read().HostOutbox("shop").GetQueue() }

func (d drawer) post() proto.Message {
	newest := d.m.store.Read().HostOutbox("shop").GetSequence()
	return pick[proto.Message](d, "post",
		&commandpb.ProjectApply{Name: "shop", Source: hostedAt(repoURL, gitpb.Gitea)},
		upFromGit(d.id("j")),
		&commandpb.PostAttempt{Project: "shop"},
		&commandpb.PostReport{Project: "shop", Sequence: newest, Error: d.failure()},
	)
}

func TestOnlyDeploymentsFromTheRepositoryHaveAStatus(t *testing.T) {
	m := newHostedShop(t)
	for name, change := range map[string]func(*jobpb.Spec){
		"upload": func(s *jobpb.Spec) { s.UploadId = "u" },
		"build":  func(s *jobpb.Spec) { s.Operation = jobpb.Operation_OPERATION_BUILD },
		"other":  func(s *jobpb.Spec) { s.Source.Url += "/other" },
		"plain":  func(*jobpb.Spec) {},
	} {
		job := upFromGit(name)
		change(job.Spec)
		m.ok(m.do(job))
	}
	if posts := m.posts(); len(posts) != 1 || posts[0].GetStatus().GetJobId() != "plain" {
		t.Errorf("got %v", posts)
	}
}

func TestNothingIsQueuedWhileServersOfEarlierReleasesRun(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.applySource(hostedAt(repoURL, gitpb.Gitea)))
	m.ok(m.do(upFromGit("a")))
	if posts := m.posts(); len(posts) > 0 {
		t.Errorf("got %v", posts)
	}
}

func TestAStateThatComesDuringAnAttemptIsStillSent(t *testing.T) {
	m := newHostedShop(t)
	m.ok(m.do(upFromGit("a")))
	sent := m.posts()[0]
	m.ok(m.do(&commandpb.JobCancel{Id: "a"}))
	m.ok(m.lead(&commandpb.PostReport{Project: "shop", Sequence: sent.GetSequence()}))
	if posts := m.posts(); len(posts) != 1 || posts[0].GetStatus().GetPhase() != notifypb.CommitStatus_PHASE_CANCELED {
		t.Errorf("got %v", posts)
	}
}

func TestPostsEndWithTheirRepository(t *testing.T) {
	other := hostedAt(repoURL+"/other", gitpb.Gitea)
	for _, command := range []proto.Message{
		&commandpb.ProjectApply{Name: "shop", Source: other},
		&commandpb.ProjectApply{Name: "shop", Source: hostedAt(repoURL, gitpb.NoHost)},
		&commandpb.ProjectApply{Name: "shop", DeleteSource: true},
		&commandpb.Restore{Projects: []*projectpb.Project{{Name: "shop", Source: other}}},
		&commandpb.ProjectDestroy{Name: "shop"},
	} {
		m := newHostedShop(t)
		m.ok(m.do(upFromGit("a")))
		m.ok(m.do(&commandpb.JobCancel{Id: "a"}))
		m.ok(m.do(command))
		if box := m.store.Read().HostOutbox("shop"); box != nil {
			t.Errorf("%v leaves %v", command, box)
		}
	}
}

func TestAFullOutboxKeepsItsOldestAndNewestPosts(t *testing.T) {
	m := newHostedShop(withoutTwin{t})
	for n := range 502 {
		m.ok(m.do(upFromGit(fmt.Sprint(n))))
	}
	posts := m.posts()
	dropped := m.store.Read().HostOutbox("shop").GetDropped()
	if len(posts) != 500 || dropped != 2 || posts[0].GetStatus().GetCommit() != "0" || posts[499].GetStatus().GetCommit() != "501" {
		t.Errorf("%d posts from %v on, and %d dropped", len(posts), posts[0], dropped)
	}
}

func TestAPreviewsStatusFollowsItsCommit(t *testing.T) {
	m := newHostedShop(t)
	m.withRunner("r")
	m.ok(m.do(&commandpb.PreviewConfigure{Project: "shop", Settings: &previewpb.Settings{Limit: 1}}))
	push := func(commit string) {
		open := &commandpb.PreviewReport_Open{Open: &previewpb.PullRequest{Number: 1, Commit: commit}}
		version := m.store.Read().Project("shop").GetVersion()
		m.ok(m.lead(&commandpb.PreviewReport{Project: "shop", ProjectVersion: version, JobId: commit, Finding: open}))
	}
	start := func(job string) { m.ok(m.lead(&commandpb.JobAssign{Id: job, RunnerId: "r"})) }
	finish := func(job string, result jobpb.State, next, want string) {
		t.Helper()
		m.ok(m.do(&commandpb.JobFinish{Fence: fenceOf(job, 1), State: result}))
		m.ok(m.lead(&commandpb.PreviewAdvance{Project: "shop", Workspace: "pr-1", JobId: next}))
		var got []any
		for _, post := range m.posts() {
			if s := post.GetStatus(); s != nil {
				got = append(got, s.GetCommit(), s.GetPhase())
			}
		}
		if fmt.Sprint(got) != want {
			t.Fatalf("got %v, want %s", got, want)
		}
	}
	push("a")
	start("a")
	push("b")
	finish("a", jobpb.State_STATE_SUCCEEDED, "b", "[a PHASE_SUPERSEDED b PHASE_DEPLOYING]")
	start("b")
	finish("b", jobpb.State_STATE_FAILED, "", "[a PHASE_SUPERSEDED b PHASE_FAILED]")
	push("c")
	start("c")
	finish("c", jobpb.State_STATE_SUCCEEDED, "", "[a PHASE_SUPERSEDED b PHASE_FAILED c PHASE_DEPLOYED]")
}

func TestAJobsStatusFollowsOnlyItsOwnRepositoryToAnotherURL(t *testing.T) {
	const before = "https://git.test/acme/shop.git"
	for url, isSame := range map[string]bool{
		"https://Git.test/acme/shop/":          true,
		"git@git.test:acme/shop.git":           true,
		"ssh://git@git.test:2222/acme/shop":    true,
		"https://git.test:8443/acme/shop.git":  false,
		"https://other.test/acme/shop.git":     false,
		"https://git.test/other/acme/shop.git": false,
	} {
		for _, version := range []uint32{5, 6} {
			m := newOldShop(t)
			m.ok(m.lead(&commandpb.NodeVersionRaise{Version: version}))
			m.ok(m.applySource(hostedAt(before, gitpb.Gitea)))
			job := upFromGit("a")
			job.Spec.Source.Url = before
			m.ok(m.do(job))
			moved := hostedAt(url, gitpb.Gitea)
			moved.Host.SealedToken = []byte("token")
			m.ok(m.applySource(moved))
			m.ok(m.do(&commandpb.JobCancel{Id: "a"}))
			posts := m.posts()
			ends := len(posts) == 1 && posts[0].GetStatus().GetPhase() == notifypb.CommitStatus_PHASE_CANCELED
			if ends != (isSame && version == 6) {
				t.Errorf("%s in version %d: %v", url, version, posts)
			}
		}
	}
}

func TestAnAttemptPutsOffTheNextOneAndKeepsItsPost(t *testing.T) {
	m := newHostedShop(t)
	attempt := &commandpb.PostAttempt{Project: "shop", RetryAt: m.stampAt(m.now.Add(time.Minute))}
	m.refused(errs.Conflict, m.lead(attempt))
	m.ok(m.do(upFromGit("a")))
	m.refused(errs.PermissionDenied, m.do(attempt))
	m.ok(m.lead(attempt), "shop")
	if box := m.store.Read().HostOutbox("shop"); len(box.GetQueue()) != 1 || !proto.Equal(box.GetRetryAt(), attempt.GetRetryAt()) {
		t.Errorf("the outbox is %v", box)
	}
}
