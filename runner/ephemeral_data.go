package runner

import (
	"context"
	"errors"
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/filekind"
	"waypoint/internal/task"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// errDataUnconfirmed is like errUnconfirmed, for data outside of volumes.
var errDataUnconfirmed = errors.New("nothing was changed, because data outside of volumes would be lost")

const uncheckedContainers = "Warning: not all containers were checked for data outside of volumes, which a new version loses.\n"

// answerLook looks at containers for the node, in the background.
func (s *attachment) answerLook(look *runnerpb.Look) {
	answer := func() {
		found, isComplete := s.runner.ephemeral.Look(s.running, look.GetDeploymentIds())
		looked := &runnerpb.Looked{Id: look.GetId(), Ephemeral: found, Incomplete: !isComplete}
		_ = s.stream.Send(&runnerpb.Up{Kind: &runnerpb.Up_Looked{Looked: looked}}) // The node does not wait for long.
	}
	task.Start(answer, func(err error) { s.runner.config.Logger.Error("cannot look at the containers", "error", err) })
}

// warnOfEphemeralData names the data that new versions of the apps would lose. It ends the job if its user wants to be
// asked. A look that fails stops no deployment.
func warnOfEphemeralData(ctx context.Context, p *pipeline, apps []*projectfile.App) (unconfirmed error) {
	isInDocker := func(app *projectfile.App) bool { return runsInDocker(appPipeline{p, app}) }
	if p.IsDisposable() || len(p.Registration.GetDeployed().GetApps()) == 0 || !slices.ContainsFunc(apps, isInDocker) {
		return nil
	}
	answer, err := findEphemeralData(ctx, p.operation)
	if errs.Is(err, errs.Unimplemented) {
		return nil
	}
	if err != nil || answer.GetIncomplete() {
		p.Printf(uncheckedContainers)
	}
	durability := DurabilityOf(p.project, p.config.Plugins)
	for _, found := range answer.GetFindings() {
		lasting, isKnown := durability[found.GetApp()]
		if !isKnown || filekind.IsWithinAny(lasting.Disposable, found.GetPath()) {
			continue
		}
		remedy := "To keep them: " + found.GetRemedy()
		if slices.ContainsFunc(lasting.Data, func(d plugin.Data) bool { return filekind.IsWithin(d.Target, found.GetPath()) }) {
			remedy = "Its new volume has them only if you have copied them."
		}
		p.Printf("Warning: a new version of %s loses %s. %s\n", found.GetApp(), found.GetDetail(), remedy)
		if p.Spec.GetAskData() && p.Spec.GetAskImages() {
			p.UpdateStage(jobpb.DataStage, found.GetApp(), jobpb.StageState_STAGE_STATE_SUCCEEDED, "has data outside of volumes")
			unconfirmed = errDataUnconfirmed
		}
	}
	return unconfirmed
}

func findEphemeralData(ctx context.Context, o *operation) (*deploymentpb.FindEphemeralDataResponse, error) {
	req := &deploymentpb.FindEphemeralDataRequest{App: o.AppRef(o.Spec.GetApp())}
	isComplete := true
	if o.config.Local { // The servers ask only the permanent runners.
		ids, err := leftoverStage{o}.recordedIDs(ctx)
		if err != nil {
			return nil, err
		}
		req.Seen, isComplete = o.attempt.runner.ephemeral.Look(ctx, ids)
	}
	answer, err := o.deployments.FindEphemeralData(ctx, req)
	if err == nil && !isComplete {
		answer.Incomplete = true
	}
	return answer, err
}
