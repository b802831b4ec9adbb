package runner

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// unchanged returns the serving deployment if it is healthy and the same as a new one of the artifact, for which its
// platform would have to stop it. Otherwise it returns nil, also after an error: the deployment meets it again.
func (s *deployStage) unchanged(ctx context.Context, record *deploymentpb.Artifact) *deploymentpb.Deployment {
	if s.spec.GetForce() {
		return nil
	}
	answer, err := s.deployments.Status(ctx, &deploymentpb.StatusRequest{App: s.ref()})
	if err != nil || len(answer.GetApps()) == 0 {
		return nil
	}
	status := answer.GetApps()[0]
	s.hadRules = status.GetSite() != nil
	d := status.GetReleased()
	if d.GetId() == "" || d.GetId() != status.GetDeployment().GetId() || !status.GetHealthy() || d.GetPlugin() != pluginName(s.app.Deploy) || !s.deployment(d).here() {
		return nil
	}
	if !slices.EqualFunc(d.GetSchedules(), s.app.Schedules, func(a, b *deploymentpb.ScheduleSpec) bool { return proto.Equal(a, b) }) {
		return nil
	}
	if record == nil {
		if record, err = s.findArtifact(ctx); err != nil {
			return nil
		}
	}
	platform, req, plan, err := s.plan(ctx, record)
	if err != nil || plan.Instances != int(d.GetInstances()) || !bytes.Equal(plan.Data, d.GetData()) {
		return nil
	}
	comparer, ok := platform.(plugin.Comparer)
	if !ok || !d.GetEntrypoint() && !runs(ctx, platform, s.deployment(d).describe()) {
		return nil
	}
	if same, err := comparer.Unchanged(ctx, s.deployment(d).describe(), req); err != nil || !same {
		return nil
	}
	return d
}

// runs reports whether the platform runs all instances of a deployment, as far as it knows.
func runs(ctx context.Context, platform plugin.Platform, d *plugin.Deployment) bool {
	reporter, ok := platform.(plugin.StatusReporter)
	if !ok {
		return true
	}
	list, err := reporter.Status(ctx, d)
	return err == nil && !slices.ContainsFunc(list, func(s plugin.InstanceStatus) bool { return s.State != plugin.InstanceReady })
}

// settingsOf returns a digest of what the project file says about the instances of an app outside of its use block.
func settingsOf(app *projectfile.App) string {
	text, err := json.Marshal([]any{app.Env, app.Files, app.Policy, app.BeforeRelease, app.Service})
	if err != nil {
		return err.Error()
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
