//go:build faults

package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// naps returns the newest period of sleep of each app.
func (s sleepers) naps() (all []int64) {
	for _, app := range s.apps() {
		all = append(all, app.GetDeployment().GetSleep().GetNap())
	}
	return all
}

// killLeader kills the leader, and returns it when another node has led for longer than a dead node counts as busy.
func (s sleepers) killLeader() *harness.Node {
	leader, err := s.Leader(s.t.Context())
	must.NoError(s.t, err)
	leader.Kill()
	must.NoError(s.t, harness.Pause(s.t.Context(), 20*time.Second))
	return leader
}

func TestSleepOutlastsLeadersAndEndsWithTheQuorum(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := startSleepers(t, 3)
	s.awaitAsleep()
	before := s.naps()
	former := s.killLeader()
	if s.awaitAsleep(); !slices.Equal(s.naps(), before) {
		t.Error("the loss of the leader has woken an app")
	}
	must.NoError(t, former.Restart(ctx))

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+former.URL+"/stream", nil)
	must.NoError(t, err)
	request.Host = "web.localhost"
	stream, err := http.DefaultClient.Do(request)
	must.NoError(t, err)
	dead := s.killLeader()
	if !slices.Equal(s.naps(), before) || s.apps()[0].GetAsleep() {
		t.Errorf("an app has slept during a stream: %v", s.apps())
	}
	stream.Body.Close()
	s.awaitAsleep()

	former.Kill()
	s.post(s.Nodes[slices.IndexFunc(s.Nodes, (*harness.Node).Running)], "!")
	must.NoError(t, former.Start(ctx))
	must.NoError(t, dead.Restart(ctx))
	s.awaitAsleep()
	s.post(dead, "!")
}

func TestNoRequestIsLostToSleep(t *testing.T) {
	t.Parallel()
	s := startSleepers(t, 3)
	// The pauses cover the time from the idle limit until the commands have stopped.
	for n := range 60 {
		must.NoError(t, harness.Pause(t.Context(), time.Second+time.Duration(n)*8*time.Millisecond))
		s.post(s.Nodes[n%3], "!")
	}
	if sleeps := s.awaitAsleep()[0].GetSleeps(); sleeps < 2 {
		t.Errorf("an app has slept only %d times", sleeps)
	}
}

func TestOperationsWorkOnAppsThatSleep(t *testing.T) {
	t.Parallel()
	s := startSleepers(t, 1)
	for _, line := range []string{"restart -app=web", "scale web=2", "up -app=web", "rollback -app=web", "scale web=1"} {
		s.awaitAsleep()
		s.prints("", strings.Fields(line)...)
		s.post(s.Nodes[0], "!")
	}

	s.awaitAsleep()
	s.prints("", "config", "set", "-app=web", "WORD=broken")
	if _, err := s.Nodes[0].Get(t.Context(), "web.localhost"); !strings.Contains(fmt.Sprint(err), "503") {
		t.Errorf("an app that cannot start answers with %v", err)
	}
	if web := s.apps()[1]; web.GetHealthy() || web.GetAsleep() {
		t.Errorf("an app that has failed to wake is %q", web.GetSummary())
	}
	s.prints("", "config", "set", "-app=web", "WORD=mended")
	s.post(s.Nodes[0], "mended!")
}
