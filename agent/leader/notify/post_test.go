package notify

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/test/githost"
	"waypoint/test/must"
)

// hosted is a world whose project is on a Git host. The host runs in real time, and simulated time stands still while
// a connection to the host is open.
type hosted struct {
	*world
	host *githost.Host
}

func simulateHost(t *testing.T, kind string, test func(hosted)) {
	host := githost.New(t, kind)
	simulate(t, func(w *world) {
		h := hosted{w, host}
		h.setToken(githost.Token)
		test(h)
	})
}

func (h hosted) setToken(token string) {
	source := h.host.Source()
	sealed, err := h.Keyring.Seal([]byte(token), state.HostTokenAAD("shop"), "")
	must.NoError(h.t, err)
	source.Credentials = nil
	source.Host.SealedToken = sealed
	h.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Source: source}})
}

// hash returns the hash of a commit that tests know by one digit.
func hash(digit string) string { return strings.Repeat(digit, 40) }

func (h hosted) spec(commit string) *jobpb.Spec {
	source := &deploymentpb.Source{Url: h.host.Source().GetUrl(), Commit: hash(commit)}
	return &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default", Source: source}
}

// start starts a job, and gives the host time to get its status.
func (h hosted) start(commit string) *deploymentpb.Fence {
	fence, _ := h.Job(h.spec(commit))
	h.after(5 * time.Second)
	return fence
}

func (h hosted) end(fence *deploymentpb.Fence, failure string) {
	finish := &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_SUCCEEDED, Error: failure}
	if failure != "" {
		finish.State = jobpb.State_STATE_FAILED
	}
	h.Do(&commandpb.Command_JobFinish{JobFinish: finish})
}

// shows lets time pass, and compares all statuses that the host has got, without repetitions.
func (h hosted) shows(d time.Duration, want string) {
	h.t.Helper()
	h.after(d)
	var all []string
	for _, s := range h.host.Statuses("") {
		all = append(all, s.Commit[:1]+":"+s.State)
	}
	if got := strings.Join(slices.Compact(all), " "); got != want {
		h.t.Fatalf("the host has got %q, want %q; the outbox is %v", got, want, h.Store.Read().HostOutbox("shop"))
	}
}

func TestNoJobStaysPending(t *testing.T) {
	simulateHost(t, gitpb.GitLab, func(h hosted) {
		first := h.start("a")
		h.end(first, "")
		h.end(h.start("b"), "cannot reach the private machine")
		lost := h.start("") // Its commit is known late.
		h.Do(&commandpb.Command_JobStage{JobStage: &commandpb.JobStage{Fence: lost, Stage: &jobpb.Stage{Name: "fetch", Commit: hash("c")}}})
		h.after(time.Second)
		h.Lead(&commandpb.Command_JobExpire{JobExpire: &commandpb.JobExpire{Fence: lost, Reason: "private"}})
		for _, commit := range []string{"d", "e"} {
			h.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: commit, Spec: h.spec(commit), Supersede: true}})
			h.after(time.Second)
		}
		h.Do(&commandpb.Command_JobCancel{JobCancel: &commandpb.JobCancel{Id: "e"}})
		h.shows(time.Second, "a:pending a:success b:pending b:failed c:pending c:failed d:pending d:canceled e:pending e:canceled")
		all := h.host.Statuses("")
		linked := all[1].URL == "https://ui.example.com/jobs/"+first.GetJobId()
		if !linked || all[1].Context != "waypoint/shop/default" || strings.Contains(fmt.Sprint(all), "private") {
			t.Errorf("got %+v", all)
		}
	})
}

func TestAHostThatWasDownGetsTheFinalStatesInOrder(t *testing.T) {
	simulateHost(t, gitpb.GitHub, func(h hosted) {
		first := h.start("a")
		h.host.SetDown(true)
		h.end(first, "")
		h.end(h.start("b"), "broken")
		h.after(time.Hour)
		h.elect()
		h.end(h.start("c"), "")
		h.shows(time.Minute, "a:pending")
		h.host.SetDown(false)
		h.shows(6*time.Minute, "a:pending a:success b:failure c:success")
	})
}

func TestARefusedStatusBlocksNoOther(t *testing.T) {
	for _, code := range []int{http.StatusForbidden, http.StatusUnprocessableEntity, http.StatusInternalServerError} {
		simulateHost(t, gitpb.Gitea, func(h hosted) {
			h.host.Intercept(func(r *http.Request) int {
				if strings.HasSuffix(r.URL.Path, hash("a")) {
					return code
				}
				return 0
			})
			h.end(h.start("a"), "")
			h.end(h.start("b"), "")
			h.shows(time.Second, "b:pending b:success")
			h.after(30 * time.Hour)
			if box := h.Store.Read().HostOutbox("shop"); len(box.GetQueue()) > 0 || box.GetStatuses().GetError() == "" {
				t.Errorf("status %d leaves %v", code, box)
			}
		})
	}
}

func TestARateLimitOutlastsTheLeader(t *testing.T) {
	simulateHost(t, gitpb.GitHub, func(h hosted) {
		h.host.SetRateLimit(40 * time.Minute)
		job := h.start("a")
		h.host.SetRateLimit(0)
		h.elect()
		h.end(job, "")
		h.shows(30*time.Minute, "")
		h.shows(11*time.Minute, "a:success")
	})
}

func TestAMissingPermissionIsNamedAndABetterTokenCatchesUp(t *testing.T) {
	simulateHost(t, gitpb.GitHub, func(h hosted) {
		h.addTarget("good")
		h.setToken(githost.ReadOnlyToken)
		h.start("a")
		h.says(h.hears(15*time.Minute, "The Git host of shop does not get statuses")[0], "Commit statuses: write")
		h.setToken(githost.Token)
		h.shows(time.Second, "a:pending")
		h.hears(15*time.Minute, "The Git host of shop gets statuses again")
	})
}

func TestATokenForReadingRaisesNoAlarmAtADetectedHost(t *testing.T) {
	a := postAttempt{
		Notifier: Notifier{Now: time.Now},
		project:  &projectpb.Project{Source: &gitpb.Source{Url: "https://github.com/acme/shop"}},
	}
	denied := errs.New(errs.PermissionDenied, "denied")
	if report := a.report(denied, nil); !report.GetHarmless() || !report.GetGiveUp() || report.GetError() == "" {
		t.Errorf("before any status has arrived: %v", report)
	}
	a.box = &notifypb.HostOutbox{Statuses: &notifypb.Status{DeliveredAt: a.in(0)}}
	if report := a.report(denied, nil); report.GetHarmless() || report.GetGiveUp() {
		t.Errorf("after a status has arrived: %v", report)
	}
}

func (h hosted) reportPull(report *commandpb.PreviewReport) {
	report.Project = "shop"
	report.ProjectVersion = h.Store.Read().Project("shop").GetVersion()
	report.JobId = ids.New()
	h.Lead(&commandpb.Command_PreviewReport{PreviewReport: report})
	h.after(time.Minute)
}

func (h hosted) push(number uint64, commit string) {
	h.host.Put(githost.PullRequest{Number: number})
	pull := &previewpb.PullRequest{Number: number, Commit: hash(commit), Title: "@all", Branch: "@all"}
	h.reportPull(&commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Open{Open: pull}})
}

// comment returns the one comment that the cluster has on a pull request, which must have the words.
func (h hosted) comment(number uint64, words string) githost.Comment {
	h.t.Helper()
	own := slices.DeleteFunc(h.host.Comments(number), func(c githost.Comment) bool { return c.ByStranger })
	if len(own) != 1 || !strings.Contains(own[0].Body, words) || strings.Contains(own[0].Body, "@") {
		h.t.Fatalf("got %+v, want one comment with %q", own, words)
	}
	return own[0]
}

func (h hosted) allowOnePreview() {
	settings := &commandpb.PreviewConfigure{Project: "shop", Settings: &previewpb.Settings{Limit: 1}}
	h.Do(&commandpb.Command_PreviewConfigure{PreviewConfigure: settings})
}

func TestAPullRequestHasOneComment(t *testing.T) {
	simulateHost(t, gitpb.Forgejo, func(h hosted) {
		h.allowOnePreview()
		h.push(1, "a")
		h.comment(1, "being deployed")
		h.host.AddComment(2, commentMarker("shop"))
		h.push(2, "b")
		first := h.comment(2, "waits")
		h.push(2, "c")
		if h.comment(2, "cccccc").ID != first.ID {
			t.Error("the comment is not edited in place")
		}
		h.host.DeleteComment(first.ID)
		h.push(2, "d")
		h.comment(2, "dddddd")
		h.reportPull(&commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Gone{Gone: 2}})
		h.comment(2, "removed")
		h.shows(0, "a:pending b:pending b:error c:pending c:error d:pending d:error")
	})
}

func TestACommentIsNotDoubledWhenTheLeaderDiesBeforeRecordingIt(t *testing.T) {
	simulateHost(t, gitpb.GitHub, func(h hosted) {
		h.allowOnePreview()
		var recovered atomic.Bool
		h.OnApply(func(c *commandpb.Command) error {
			if c.GetPostReport() != nil && len(h.host.Comments(1)) > 0 && !recovered.Load() {
				return errs.New(errs.Unavailable, "no quorum")
			}
			return nil
		})
		h.push(1, "a")
		h.stop()
		before := len(h.Store.Read().HostOutbox("shop").GetQueue())
		recovered.Store(true)
		h.elect()
		h.after(time.Minute)
		h.comment(1, "being deployed")
		if after := len(h.Store.Read().HostOutbox("shop").GetQueue()); before != 1 || after != 0 {
			t.Errorf("%d posts waited for the new leader, and %d are left", before, after)
		}
	})
}

func TestTextsOfUsersAreNoMarkupInAComment(t *testing.T) {
	const odd = "`>\n/merge @all"
	p := &previewpb.Preview{
		Workspace: "pr-1", State: previewpb.State_STATE_READY, Commit: hash("a"), Title: odd, Branch: odd, Problem: odd,
	}
	got := commentText("shop", p, []appURL{{odd, "https://example.com/" + odd}}, "https://example.com/(job)")
	want := "<!-- waypoint preview of shop -->\n\nThe preview of `shop` is **ready**.\n\n" +
		"- `'> /merge @all`: <https://example.com/%60%3E%0A/merge%20%40all>\n\n" +
		"Commit `aaaaaaaaaa` · Workspace `pr-1` · [Job](https://example.com/%28job%29)"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestManyDeclinedPullRequestsGetOneStatusEachAndHoldUpNoJob(t *testing.T) {
	simulateHost(t, gitpb.GitHub, func(h hosted) {
		declined := &commandpb.DeclinedPullRequests{}
		for n := range uint64(30) {
			d := &notifypb.Declined{Number: n + 1, Commit: fmt.Sprintf("%040d", n), Reason: notifypb.Declined_REASON_FORK}
			declined.All = append(declined.All, d)
		}
		finding := &commandpb.PreviewReport_Declined{Declined: declined}
		h.host.SetDown(true)
		h.reportPull(&commandpb.PreviewReport{Finding: finding})
		h.start("a")
		h.host.SetDown(false)
		h.after(10 * time.Minute)
		h.reportPull(&commandpb.PreviewReport{Finding: finding})
		h.shows(0, "0:success a:pending 0:success")
		if all := h.host.Statuses(""); len(all) != 31 || !strings.Contains(all[0].Description, "pr-1: pull requests from forks") {
			t.Errorf("got %+v", all)
		}
	})
}

func TestGitLabLearnsTheBranchOfEachStatus(t *testing.T) {
	simulateHost(t, gitpb.GitLab, func(h hosted) {
		h.allowOnePreview()
		h.push(1, "a")
		h.push(2, "b") // It waits, and so has no job.
		if all := h.host.Statuses(""); len(all) != 2 || all[0].Ref != "change" || all[1].Ref != "change" {
			t.Errorf("got %+v", all)
		}
	})
}
