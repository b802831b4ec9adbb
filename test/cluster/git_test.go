package cluster

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/agent/edge"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/internal/git/gittest"
)

// TestWebhookDeploysNewCommits sends messages about a repository to each node, of which only one
// leads.
func TestWebhookDeploysNewCommits(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	repo := gittest.New(t)
	conn := g.dial(0, g.Token).Conn()
	_, err := projectpb.NewProjectServiceClient(conn).ApplyProject(g.context(time.Minute), &projectpb.ApplyProjectRequest{Name: "shop", Apps: []string{"web"}, Source: &gitpb.Source{
		Url: repo.HTTP("me", "hunter2", nil), Username: "me", Credentials: &gitpb.Credentials{Password: "hunter2", Webhook: "secret"},
		Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}},
	}})
	g.check(err)
	for i, node := range g.Nodes {
		commit := repo.Commit(map[string]string{"file": node.Name})
		const body = `{"ref": "refs/heads/main"}`
		mac := hmac.New(sha256.New, []byte("secret"))
		mac.Write([]byte(body))
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+node.Info().URLAddr+edge.WebhookPath+"shop", strings.NewReader(body))
		g.check(err)
		request.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
		answer, err := http.DefaultClient.Do(request)
		g.check(err)
		answer.Body.Close()
		if answer.StatusCode != http.StatusNoContent {
			t.Fatalf("%s answers with status %d", node.Name, answer.StatusCode)
		}
		var jobs []*jobpb.Job
		eventually(t, "a job for the commit", func() bool {
			list, err := jobpb.NewJobServiceClient(conn).List(g.context(time.Minute), &jobpb.ListRequest{})
			jobs = list.GetJobs()
			return err == nil && len(jobs) == i+1
		})
		if got := jobs[0].GetSpec().GetSource().GetCommit(); got != commit {
			t.Errorf("the job is for commit %s, want %s", got, commit)
		}
	}
}
