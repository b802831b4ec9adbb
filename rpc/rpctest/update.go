package rpctest

import (
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
)

// BeginUpdate holds a workspace for an atomic update. It returns the token of the update's job, and a function that
// ends the hold.
func (f *Fixture) BeginUpdate(project, workspace string) (token string, end func()) {
	fence, token := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: project, Workspace: workspace})
	take := func(step updatepb.Step) {
		advance := &commandpb.Command_UpdateAdvance{UpdateAdvance: &commandpb.UpdateAdvance{Fence: fence, Step: step}}
		applyAs(f, commandpb.JobTokenID(fence.GetJobId(), fence.GetAttempt()), advance)
	}
	take(updatepb.Step_STEP_BEGIN)
	return token, func() {
		take(updatepb.Step_STEP_FAIL)
		take(updatepb.Step_STEP_END)
	}
}
