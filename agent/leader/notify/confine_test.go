package notify

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
)

func TestTargetsHearNothingOfPreviews(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		w.EmptyPreview("shop", 7)
		w.hears(soon)
		for _, workspace := range []string{"pr-7", "default"} {
			fence, _ := w.Job(&jobpb.Spec{Operation: upJob, Project: "shop", App: "web", Workspace: workspace})
			w.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_FAILED, Error: "no"}})
		}
		w.hears(soon, "Deployment of shop/web failed")
	})
}
