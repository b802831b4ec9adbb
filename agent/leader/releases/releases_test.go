package releases

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/machinepb"
	"waypoint/internal/releaselist"
	"waypoint/test/mirror"
	"waypoint/test/must"
)

func TestOnlyANewListOfThePublisherCounts(t *testing.T) {
	site, publisher := mirror.New(t), mirror.NewKey(t)
	publish := func(release string, key mirror.Key) {
		site.Publish(release, key, "waypoint_1.tar.gz", []byte(release))
	}
	task := Task{
		Loop:    leader.Loop{Logger: hclog.NewNullLogger()},
		Release: "0.7.0", URL: releaselist.URLBeside(site.URL + "/v0.7.0"), Key: publisher.Public,
	}
	now, last := time.Now(), &machinepb.ReleaseCheck{}
	want := func(release, problem string, wait time.Duration) {
		t.Helper()
		last = task.check(t.Context(), last, now)
		hasProblem := (last.GetProblem() == "") == (problem == "") && strings.Contains(last.GetProblem(), problem)
		if last.GetRelease() != release || !hasProblem || !last.GetDueAt().AsTime().Equal(now.Add(wait)) {
			t.Errorf("got %v, want release %q with the problem %q, and the next check after %s", last, release, problem, wait)
		}
	}

	want("", "status 404", retryAfter)
	publish("0.7.0", publisher)
	want("", "", every)
	old, err := os.ReadFile(site.ListPath())
	must.NoError(t, err)

	publish("0.8.0", mirror.NewKey(t))
	want("", "not signed by", retryAfter)
	publish("0.8.0", mirror.Key{})
	want("", "is not signed", retryAfter)
	publish("0.8.0", publisher)
	want("0.8.0", "", every)

	must.NoError(t, os.WriteFile(site.ListPath(), old, 0o600))
	want("0.8.0", "older than release 0.8.0", retryAfter)

	// The publisher replaces its key with one that this program was built to accept too.
	successor := mirror.NewKey(t)
	publish("0.8.0", successor)
	want("0.8.0", "does not know the key SHA256:", retryAfter)
	task.Key += "," + successor.Public
	want("0.8.0", "", every)
	publish("0.8.1", publisher)
	want("0.8.1", "", every)
}
