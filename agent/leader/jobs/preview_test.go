package jobs_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/agent/leader/jobs"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/internal/allowance"
)

func TestOlderRunnersGetNoJobOfAPreview(t *testing.T) {
	b := newShop(t)
	request := &projectpb.AllowRequest{Project: "shop", Allow: allowance.OfConfined()}
	b.Do(&commandpb.Command_ProjectAllow{ProjectAllow: &commandpb.ProjectAllow{Request: request}})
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

func TestConfinedJobsWaitForARunnerThatConfinesThem(t *testing.T) {
	b := newShop(t)
	b.EmptyPreview("shop", 7)
	old := b.attachInSwarm("old", "0.3.2", runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
	submit := func(target *jobpb.Target) string {
		spec := operation("web", target)
		spec.Workspace = "pr-7"
		return b.submitSpec(spec)
	}
	forOld := submit(&jobpb.Target{RunnerId: old})
	forAny := submit(nil)
	b.term(new(atomic.Int64))
	b.running(b.submitSpec(operation("web", nil)))
	for _, id := range []string{forOld, forAny} {
		b.mustBeQueued(id)
		if why := jobs.Waiting(b.Store.Read(), b.job(id)); !strings.Contains(why, "release 0.4") {
			t.Errorf("the job waits with %q", why)
		}
	}
	newer := b.attachInSwarm("new", "0.4.0", runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
	if got := b.running(forAny).GetRunnerId(); got != newer {
		t.Errorf("the job runs on %s", got)
	}
}

// submitPreview makes a preview, and queues a job in it.
func (b *bench) submitPreview(number uint64) string {
	b.EmptyPreview("shop", number)
	spec := operation("web", nil)
	spec.Workspace = previewpb.Workspace(number)
	return b.submitSpec(spec)
}

func (b *bench) attachWithSlots(slots uint32) {
	b.attach("a", func(r *runnerpb.Runner) {
		r.Slots = slots
		r.Build = &versionpb.Build{Release: "0.4.0"}
	})
}

func TestPreviewsLeaveTheLastSlotFree(t *testing.T) {
	b := newShop(t)
	first, second, third := b.submitPreview(1), b.submitPreview(2), b.submitPreview(3)
	b.attachWithSlots(3)
	b.term(new(atomic.Int64))
	b.running(first)
	b.running(second)
	b.finish(b.running(b.submitSpec(operation("web", nil))))
	b.mustBeQueued(third)
	if why := jobs.Waiting(b.Store.Read(), b.job(third)); !strings.Contains(why, "last slot") {
		t.Errorf("the job waits with %q", why)
	}
	b.finish(b.job(first))
	b.running(third)
}

func TestARunnerWithOneSlotRunsPreviewsLast(t *testing.T) {
	b := newShop(t)
	preview := b.submitPreview(1)
	production := b.submitSpec(operation("web", nil))
	b.attachWithSlots(1)
	b.term(new(atomic.Int64))
	b.finish(b.running(production))
	b.running(preview)
}
