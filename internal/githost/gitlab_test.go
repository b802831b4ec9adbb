package githost_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/githost"
	standin "waypoint/test/githost"
	"waypoint/test/must"
)

func ofMergeRequest(state githost.State) githost.Status {
	return githost.Status{Context: "a/b", State: state, PullRequest: 1}
}

func withMergeRequest(t *testing.T) (*standin.Host, *githost.Client) {
	h := standin.New(t, gitpb.GitLab)
	h.Put(standin.PullRequest{Number: 1, Branch: "fix", Commit: commit})
	return h, open(t, h.Source())
}

func TestAStatusNeitherDisplacesAPipelineNorHidesItsResult(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			h, c := withMergeRequest(t)
			status := ofMergeRequest(githost.Pending)
			if seed%2 == 0 { // A workspace follows the branch.
				status.PullRequest, status.Ref = 0, "refs/heads/fix"
			}
			must.NoError(t, c.SetStatus(t.Context(), commit, status))
			started := map[int]standin.Pipeline{}
			for step := range 4 {
				p := []standin.Pipeline{
					{Commit: commit, Ref: "fix"},
					{Commit: commit, Ref: "refs/merge-requests/1/head"},
					{Commit: fmt.Sprintf("%040d", step), Parent: commit, Ref: "refs/merge-requests/1/merge"},
				}[r.IntN(3)]
				p.Result = []string{"success", "success", "failed", "skipped"}[r.IntN(4)]
				p.NoJobs = p.Result == "skipped" || (p.Result == "failed" && r.IntN(2) == 0)
				started[h.StartPipeline(p)] = p
				head, _ := h.HeadPipeline(1)
				status.State = []githost.State{githost.Pending, githost.Success}[r.IntN(2)]
				must.NoError(t, c.SetStatus(t.Context(), commit, status))
				want := started[head].Result
				if want == "success" && status.State == githost.Pending {
					want = "running"
				}
				if id, result := h.HeadPipeline(1); id != head || result != want {
					t.Fatalf("the head is %d with %s, want %d with %s: %+v", id, result, head, want, started)
				}
			}
		})
	}
}

func TestWithoutCIAStatusNamesItsBranch(t *testing.T) {
	h, c := withMergeRequest(t)
	for _, state := range []githost.State{githost.Pending, githost.Failure, githost.Success} {
		must.NoError(t, c.SetStatus(t.Context(), commit, ofMergeRequest(state)))
	}
	must.NoError(t, c.SetStatus(t.Context(), commit, githost.Status{Context: "c", State: githost.Failure, Ref: "HEAD"}))
	all := h.Statuses(commit)
	if _, result := h.HeadPipeline(1); result != "success" || all[0].Ref != "fix" || all[3].Ref != "main" {
		t.Errorf("the result is %s after %+v", result, all)
	}
}

func TestAStatusDoesNotStandInForAMissingPipeline(t *testing.T) {
	for _, ref := range []string{"fix", "refs/merge-requests/1/merge", "refs/merge-requests/2/head"} {
		h, c := withMergeRequest(t)
		h.StartPipeline(standin.Pipeline{Commit: strings.Repeat("e", 40), Ref: ref, Result: "failed"})
		wantError(t, c.SetStatus(t.Context(), commit, ofMergeRequest(githost.Success)), errs.NotFound, "no pipeline")
		h.Put(standin.PullRequest{Number: 1, Branch: "main", Commit: commit, Fork: true})
		must.NoError(t, c.SetStatus(t.Context(), commit, ofMergeRequest(githost.Success)))
		if all := h.Statuses(""); len(all) > 0 {
			t.Errorf("%s: got %+v", ref, all)
		}
	}
}

func TestASupersededStatusEndsInItsMergedResultsPipeline(t *testing.T) {
	h, c := withMergeRequest(t)
	merge := strings.Repeat("e", 40)
	h.StartPipeline(standin.Pipeline{Commit: merge, Parent: commit, Ref: "refs/merge-requests/1/merge", Result: "success"})
	must.NoError(t, c.SetStatus(t.Context(), commit, ofMergeRequest(githost.Pending)))
	h.Put(standin.PullRequest{Number: 1, Branch: "fix", Commit: strings.Repeat("f", 40)})
	must.NoError(t, c.SetStatus(t.Context(), commit, ofMergeRequest(githost.Canceled)))
	if all := h.Statuses(merge); len(all) != 2 || all[1].State != "canceled" || all[1].Pipeline != 1 {
		t.Errorf("got %+v", h.Statuses(""))
	}
}
