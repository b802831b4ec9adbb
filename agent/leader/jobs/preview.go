package jobs

import (
	"iter"

	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

func isOfPreview(tx *state.Tx, job *jobpb.Job) bool {
	return tx.Preview(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace()) != nil
}

// previewsLast yields the jobs of previews after all others. The jobs of one workspace keep their order.
func previewsLast(tx *state.Tx, queued iter.Seq[*jobpb.Job]) iter.Seq[*jobpb.Job] {
	return func(more func(*jobpb.Job) bool) {
		var ofPreviews []*jobpb.Job
		for job := range queued {
			if isOfPreview(tx, job) {
				ofPreviews = append(ofPreviews, job)
			} else if !more(job) {
				return
			}
		}
		for _, job := range ofPreviews {
			if !more(job) {
				return
			}
		}
	}
}

// reservedSlots returns how many slots of a runner a job must leave free. A preview leaves the last one, unless the
// runner has no other and so would never run a preview.
func reservedSlots(tx *state.Tx, runner *runnerpb.Runner, job *jobpb.Job) int {
	if runner.GetSlots() > 1 && job.GetSpec().NeedsSlot() && isOfPreview(tx, job) {
		return 1
	}
	return 0
}
