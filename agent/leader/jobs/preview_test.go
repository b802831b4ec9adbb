package jobs_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/agent/leader/jobs"
	"waypoint/api/runnerpb"
)

func TestOlderRunnersGetNoJobOfAPreview(t *testing.T) {
	b := newShop(t)
	b.EmptyPreview("shop", 7)
	b.attachInSwarm("old", "0.2.0", runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
	spec := operation("web", nil)
	spec.Workspace = "pr-7"
	id := b.submitSpec(spec)
	b.term(new(atomic.Int64))
	b.running(b.submitSpec(operation("web", nil)))
	b.mustBeQueued(id)
	if why := jobs.Waiting(b.Store.Read(), b.job(id)); !strings.Contains(why, "release 0.3") {
		t.Errorf("the job waits with %q", why)
	}
	newer := b.attachInSwarm("new", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
	if got := b.running(id).GetRunnerId(); got != newer {
		t.Errorf("the job runs on %s", got)
	}
}
