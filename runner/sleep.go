package runner

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// wakeWait is how long a job waits for the apps that its start has woken.
const wakeWait = 2 * time.Minute

// awaitWoken waits for the apps that the start of a job has woken, so that the job finds them as if they had never
// slept. The job goes on if they fail, because it may be what repairs them.
func awaitWoken(ctx context.Context, o *operation) {
	haveWoken := func() bool {
		answer, err := o.deployments.Status(ctx, &deploymentpb.StatusRequest{App: o.AppRef("")})
		return err != nil || !slices.ContainsFunc(answer.GetApps(), (*deploymentpb.AppStatus).GetWaking)
	}
	if !o.Spec.NeedsAppsAwake() || haveWoken() {
		return
	}
	o.Printf("waking the sleeping apps of workspace %s\n", o.Spec.GetWorkspace())
	job.WaitUntil(ctx, wakeWait, haveWoken, job.Every(readyPoll))
}

// sleepRecord returns what the cluster records about an app's sleep, or nil if there is nothing to say. An app without
// "idle" needs the record too, because it may be in a preview.
func sleepRecord(app *projectfile.App, plan *plugin.Plan) *deploymentpb.SleepSpec {
	spec := &deploymentpb.SleepSpec{Idle: app.Idle, Obstacle: plan.SleepObstacle}
	if pluginName(app.Release) != noopPlugin {
		spec.Obstacle = "its release block may send it requests that the servers do not see"
	}
	for _, d := range app.Dependencies {
		if d.Condition == projectfile.Ready {
			spec.After = append(spec.After, d.App)
		}
	}
	if proto.Size(spec) == 0 {
		return nil
	}
	return spec
}

// sameSleep reports whether a deployment sleeps as a new deployment of its app would.
func sameSleep(d *deploymentpb.Deployment, app *projectfile.App, plan *plugin.Plan) bool {
	neverAsked := app.Idle == nil && d.GetSleepSpec().GetIdle() == nil
	return neverAsked || proto.Equal(d.GetSleepSpec(), sleepRecord(app, plan))
}
