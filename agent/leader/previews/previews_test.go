package previews

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
)

func TestAPushDuringAnyStepIsDeployed(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.push(1, 1)
		copying := b.start(1, forkJob)
		b.push(1, 2)
		b.finish(copying, succeeded())
		b.push(1, 3) // It replaces the job that is queued.
		for i, result := range []*commandpb.JobFinish{succeeded(), failed(false)} {
			deploying := b.start(1, upJob)
			b.push(1, 4+i)
			b.finish(deploying, result)
		}
		b.run(1, upJob)
		b.has("1 ready")
		if got := b.preview(1).GetCommit(); got != commit(5) {
			b.Errorf("the preview shows %s", got)
		}
	})
}

func TestACloseCancelsTheJobAndAReopenStartsAfresh(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.push(1, 1)
		b.run(1, forkJob)
		deploying := b.start(1, upJob)
		b.close(1)
		b.finish(deploying, &commandpb.JobFinish{State: jobpb.State_STATE_CANCELED})
		removing := b.start(1, destroyJob)
		b.push(1, 1)
		b.has("1 removing")
		b.finish(removing, succeeded())
		b.pass(minInterval)
		b.run(1, forkJob, upJob)
	})
}

func TestPreviewsAboveTheLimitWaitInOrder(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.open(1)
		b.open(2)
		for _, number := range []uint64{5, 4, 3} {
			b.push(number, 1)
		}
		b.close(5)
		b.close(1)
		b.has("1 removing, 2 ready, 3 waiting, 4 waiting")
		b.run(1, destroyJob)
		b.configure(&previewpb.Settings{From: "staging", Limit: 1})
		b.has("2 ready, 3 copying, 4 waiting")
		b.configure(&previewpb.Settings{From: "staging", Limit: 3})
		b.has("2 ready, 3 copying, 4 copying")
	})
}

func TestAFailingRemovalHoldsUpNoOtherPreview(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.open(1)
		b.open(2)
		b.push(3, 1)
		b.close(1)
		b.has("1 removing, 2 ready, 3 waiting")
		b.finish(b.start(1, destroyJob), failed(false))
		b.has("1 removing, 2 ready, 3 copying")
	})
}

func TestOnlyFailuresThatMayMendAreTriedAgain(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.setSource(func(s *gitpb.Source) { s.Poll = nil })
		b.push(1, 1)
		b.webhook()
		for range 6 {
			b.finish(b.start(1, forkJob), failed(false))
			b.has("1 failed")
			b.pass(15 * time.Minute)
		}
		b.has("1 failed")
		b.push(1, 2)
		b.webhook()
		b.run(1, forkJob)

		lost := &deploymentpb.Fence{JobId: b.start(1, upJob), Attempt: 1}
		b.Lead(&commandpb.Command_JobExpire{JobExpire: &commandpb.JobExpire{Fence: lost, Reason: "lost"}})
		b.pass(time.Minute)
		b.finish(b.start(1, upJob), failed(false))
		b.pass(time.Hour)
		b.has("1 failed")

		b.destroy(1)
		for range 20 {
			b.finish(b.start(1, destroyJob), failed(false))
			b.pass(15 * time.Minute)
		}
		b.run(1, destroyJob)
		b.has("")
	})
}

func TestAPreviewNeverStartsWithoutTheWorkspaceToCopy(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.configure(&previewpb.Settings{From: "typo", Limit: 2})
		b.push(1, 1)
		b.configure(&previewpb.Settings{From: "later", Limit: 2})
		b.has("1 failed")
		if p := b.preview(1); !strings.Contains(p.GetProblem(), "no workspace later") || p.GetJobId() != "" {
			b.Errorf("the preview is %v", p)
		}
		b.setVariable("later", false)
		b.run(1, forkJob, upJob)
	})
}

func TestAPreviewIsReadyOnlyAfterPrepare(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		settings := &previewpb.Settings{From: "staging", Limit: 2, Prepare: []string{"wrong"}, PrepareApp: "web"}
		b.configure(settings)
		b.open(1)
		b.open(2)
		b.has("1 failed, 2 failed")

		settings.Prepare = []string{"right"}
		b.configure(settings)
		id := b.start(1, upJob)
		b.asJob(id, &commandpb.Command_PreviewPrepared{PreviewPrepared: &commandpb.PreviewPrepared{}})
		b.finish(id, succeeded())
		b.run(2, upJob)
		b.has("1 ready, 2 failed")

		// The copy that was never prepared must not get a URL because new previews need no command.
		b.configure(&previewpb.Settings{Limit: 2})
		b.has("1 ready, 2 removing")
	})
}
