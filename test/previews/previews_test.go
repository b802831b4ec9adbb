//go:build previews

package previews

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/previewpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

var outage = flag.Duration("outage", time.Minute, "for how long the Git host is down")

// The project polls only once an hour, so webhooks cause every step.
func TestPullRequestFromOpenToMerge(t *testing.T) {
	m := newTeam(t)
	m.run("config", "set", "-project=guestbook", "LIVE_KEY=for-production")
	m.run("config", "set", "-project=guestbook", "-workspace=staging", "TEST_KEY=for-staging")
	const branch = "fix/<b>$(id)`x`"
	commit := m.host.push(branch, "second")
	number := m.host.open(branch, "<script>alert(1)</script> @all [x](http://example.com) \x1b[2J")
	host := m.awaitPreview(number, commit)
	m.shows(host, "second", "public", "private")

	list := m.run("preview", "list", "-project=guestbook")
	t.Log(list)
	if strings.Contains(list, "\x1b") || !strings.Contains(host, "pr-1") {
		t.Errorf("the host is %s, and the list is %q", host, list)
	}
	env := m.run("exec", "-project=guestbook", "-workspace=pr-1", "-app=web", "--", "env")
	if strings.Contains(env, "for-production") || !strings.Contains(env, "for-staging") || !strings.Contains(env, host) {
		t.Errorf("the preview should know its URL and the key of staging only:\n%s", env)
	}
	response, _ := m.visit("GET", host, "/", "", nil)
	if !strings.Contains(response.Header.Get("X-Robots-Tag"), "noindex") {
		t.Errorf("robots are not told to stay away: %v", response.Header)
	}

	m.sign(host, "reviewer")
	m.host.write("Dockerfile", dockerfile+"RUN false\n")
	m.host.awaitStatus(m.host.push(branch, "broken"), "failure")
	m.shows(host, "second", "public", "private", "reviewer")
	m.host.write("Dockerfile", dockerfile)
	m.awaitPreview(number, m.host.push(branch, "third"))
	m.shows(host, "third", "public", "private", "reviewer")
	m.shows(stagingHost, "first", "public", "private")

	m.host.merge(number)
	m.awaitNothingLeft(number)
	m.host.awaitComment(number, "removed")
	m.shows(stagingHost, "third", "public", "private")
}

func TestLeaderIsKilledAtEachStep(t *testing.T) {
	m := newTeam(t)
	commit := m.host.push("change", "second")
	number := m.host.open("change", "Change")
	m.killLeaderAt(previewpb.State_STATE_COPYING)
	m.killLeaderAt(previewpb.State_STATE_DEPLOYING)
	m.killLeaderAt(previewpb.State_STATE_READY)
	host := m.awaitPreview(number, commit)
	m.shows(host, "second", "public", "private")

	commit = m.host.push("change", "third")
	m.killLeaderAt(previewpb.State_STATE_DEPLOYING)
	m.awaitPreview(number, commit)
	m.shows(host, "third", "public", "private")

	m.host.merge(number)
	m.killLeaderAt(previewpb.State_STATE_REMOVING)
	m.awaitNothingLeft(number)
	m.host.awaitComment(number, "removed")
	m.shows(stagingHost, "third", "public", "private")
}

func TestWebhooksAreLostRepeatedAndOutOfOrder(t *testing.T) {
	m := newTeam(t, "-poll=5s")
	m.hooks.loses.Store(true)
	inEngine := func() []string {
		return slices.Concat(m.inEngine("container"), m.inEngine("image"), m.inEngine("volume"), m.inEngine("network"))
	}
	before := inEngine()
	commit := m.host.push("change", "second")
	must.NoError(t, m.host.call("POST", "/orgs", object{"username": "others"}, nil))
	must.NoError(t, m.host.call("POST", repoPath+"/forks", object{"organization": "others"}, nil))
	m.host.open("others:change", "From a fork")
	number := m.host.open("change", "Change")
	host := m.awaitPreview(number, commit)
	m.sign(host, "reviewer")

	m.host.edit(number, object{"state": "closed"})
	m.awaitNothingLeft(number)
	eventually(t, func() error { // A backup of staging may have a container for a moment.
		added := slices.DeleteFunc(inEngine(), func(id string) bool { return slices.Contains(before, id) })
		if len(added) > 0 {
			return fmt.Errorf("the engine still has %v", added)
		}
		return nil
	})

	m.host.edit(number, object{"state": "open"})
	m.shows(host, "second", "public", "private") // The data is a new copy.
	m.sign(host, "again")
	for range 2 { // Among the webhooks is the one that says "closed".
		if accepted := m.hooks.replay(); accepted < 4 {
			t.Errorf("the servers have accepted only %d webhooks", accepted)
		}
	}
	m.awaitPreview(number, m.host.push("change", "third"))
	m.shows(host, "third", "public", "private", "again")
	if list := m.previews(); len(list) != 1 {
		t.Errorf("the pull request from a fork must have no preview: %v", list)
	}
}

func TestHostIsDown(t *testing.T) {
	m := newTeam(t, "-poll=5s")
	commit := m.host.push("change", "second")
	number := m.host.open("change", "Change")
	host := m.awaitPreview(number, commit)
	m.sign(host, "reviewer")

	m.host.stop()
	m.killLeaderAt(previewpb.State_STATE_READY)
	for end := time.Now().Add(*outage); time.Now().Before(end); {
		m.shows(host, "second", "public", "private", "reviewer")
		must.NoError(t, harness.Pause(t.Context(), 10*time.Second))
	}
	t.Log(m.run("project", "inspect", "guestbook"))

	m.host.start()
	m.awaitPreview(number, m.host.push("change", "third"))
	m.shows(host, "third", "public", "private", "reviewer")
	m.host.merge(number)
	m.awaitNothingLeft(number)
}

func TestAPullRequestIntoAnotherBranchPassesWithoutAPreview(t *testing.T) {
	m := newTeam(t)
	m.host.push("base", "second")
	commit := m.host.push("change", "third")
	var label struct{ ID int }
	must.NoError(t, m.host.call("POST", repoPath+"/labels", object{"name": "bug", "color": "#ff0000"}, &label))
	eventually(t, func() error {
		pull := object{"head": "change", "base": "base", "title": "Stacked", "labels": []int{label.ID}}
		return m.host.call("POST", repoPath+"/pulls", pull, nil)
	})
	eventually(t, func() error {
		var reply struct{ State string }
		err := m.host.call("GET", repoPath+"/commits/"+commit+"/status", nil, &reply)
		if err == nil && reply.State != "success" {
			return fmt.Errorf("the status is %q", reply.State)
		}
		return err
	})
	if list := m.previews(); len(list) > 0 {
		t.Errorf("there are previews: %v", list)
	}
	m.host.edit(1, object{"base": "main"})
	m.awaitPreview(1, commit)
}
