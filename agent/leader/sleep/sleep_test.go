package sleep

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/api/previewpb"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/session/activity"
)

const idleLimit = 30 * time.Minute

// world is a leader and the tracker of one node, in simulated time. Deployments have the names of their apps as IDs.
type world struct {
	*rpctest.Fixture
	workspace  string
	tracker    *activity.Tracker
	mute, dead atomic.Bool
}

func simulate(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Fixture: rpctest.New(t), workspace: "default"}
		w.tracker = activity.New(activity.Config{Store: w.Store})
		apps := []string{"api", "blog", "queue", "web"}
		w.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: apps}})
		task := Task{Store: w.Store, Logger: w.Logger, UnusedFor: w.unusedFor, Silence: w.silence}
		go func() { _ = task.Run(t.Context(), w.Leader()) }()
		test(w)
	})
}

func (w *world) unusedFor(ctx context.Context, _ string, req *nodepb.UseRequest) ([]int64, error) {
	if w.mute.Load() {
		return nil, errors.New("no answer")
	}
	return w.tracker.UnusedFor(ctx, req)
}

func (w *world) silence(string) time.Duration {
	if w.dead.Load() {
		return 2 * idleLimit
	}
	return 0
}

func withIdle(app string, uses ...string) *deploymentpb.Deployment {
	return &deploymentpb.Deployment{Id: app, Uses: uses, SleepSpec: &deploymentpb.SleepSpec{Idle: durationpb.New(idleLimit)}}
}

// serve releases a deployment with one ready instance.
func (w *world) serve(d *deploymentpb.Deployment) {
	d.App = &apppb.Ref{Project: "shop", App: d.Id, Workspace: w.workspace}
	d.Entrypoint, d.Instances = true, 1
	release := &deploymentpb.Release{Id: ids.New(), App: d.App, DeploymentId: d.Id}
	w.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: d, Token: &authpb.Token{Id: ids.New()}}})
	w.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: d.Id}})
	w.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: release}})
	w.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: release.Id}})
	w.attach(d.Id, deploymentpb.Phase_PHASE_READY, true)
}

// attach records the instance of an app, which has ended the newest nap.
func (w *world) attach(app string, phase deploymentpb.Phase, canSleep bool) {
	tx := w.Store.Read()
	w.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: app, DeploymentId: app, NodeId: w.NodeID, Generation: tx.Instance(app).GetGeneration() + 1,
		Phase: phase, CanSleep: canSleep, EndedNap: tx.Deployment(app).GetSleep().GetNap(),
	}}})
}

// asleepAfter checks which apps are asleep after a time.
func (w *world) asleepAfter(d time.Duration, want string) {
	w.TB().Helper()
	<-time.After(d + 5*time.Second)
	var apps []string
	for _, row := range w.Store.Read().DeploymentsNotAwake("shop", w.workspace) {
		if !row.IsAsleep() {
			w.TB().Fatalf("%s stays idle", row.GetId())
		}
		apps = append(apps, row.GetId())
	}
	slices.Sort(apps)
	if got := strings.Join(apps, " "); got != want {
		w.TB().Fatalf("%q are asleep, want %q", got, want)
	}
}

func TestCalleesSleepAndWakeWithTheirCallers(t *testing.T) {
	simulate(t, func(w *world) {
		queue := withIdle("queue")
		queue.Service = &deploymentpb.Service{Worker: true, NoHostname: true}
		for _, d := range []*deploymentpb.Deployment{withIdle("web", "api"), withIdle("api"), withIdle("blog"), queue} {
			w.serve(d)
		}
		w.tracker.Begin("web")
		w.asleepAfter(idleLimit, "blog")
		index := w.Store.Meta().Index
		w.asleepAfter(10*idleLimit, "blog")
		w.tracker.End("web")
		w.asleepAfter(idleLimit-time.Minute, "blog")
		if w.Store.Meta().Index != index {
			t.Error("the use of an app has caused a command")
		}
		w.asleepAfter(time.Minute, "api blog queue web")
		w.Wake("api")
		w.asleepAfter(0, "blog web")
		w.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: w.workspace})
		w.attach("blog", deploymentpb.Phase_PHASE_READY, true)
		w.asleepAfter(2*idleLimit, "")
	})
}

func TestTheAppsOfAPreviewSleepAndWakeTogether(t *testing.T) {
	simulate(t, func(w *world) {
		settings := &previewpb.Settings{Limit: 1, Idle: durationpb.New(idleLimit)}
		open := &commandpb.PreviewOpen{Project: "shop", PullRequest: &previewpb.PullRequest{Number: 7}, JobId: ids.New()}
		w.Do(&commandpb.Command_PreviewConfigure{PreviewConfigure: &commandpb.PreviewConfigure{Project: "shop", Settings: settings}})
		w.Do(&commandpb.Command_PreviewOpen{PreviewOpen: open})
		w.workspace = previewpb.Workspace(7)
		w.serve(&deploymentpb.Deployment{Id: "web"})
		w.serve(&deploymentpb.Deployment{Id: "blog"})
		w.tracker.Begin("blog")
		w.asleepAfter(2*idleLimit, "")
		w.tracker.End("blog")
		w.asleepAfter(idleLimit, "blog web")
		w.Wake("web")
		w.asleepAfter(0, "")
	})
}

func TestARequestBetweenTheTwoStepsKeepsAnAppAwake(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve(withIdle("web"))
		w.OnApply(func(command *commandpb.Command) error {
			if command.GetDeploymentsSleep() != nil {
				w.tracker.Begin("web")
			}
			return nil
		})
		w.asleepAfter(idleLimit, "")
		if got := w.Store.Read().Deployment("web").GetSleep(); got.GetVersion() != 2 || got.GetNap() != 0 {
			t.Errorf("want an app that was idle once and never asleep, got %v", got)
		}
		// The leader's step comes after the app was woken.
		late := &commandpb.DeploymentsSleep{Deployments: []*commandpb.DeploymentsSleep_Deployment{{Id: "web", Version: 1}}}
		if !w.Lead(&commandpb.Command_DeploymentsSleep{DeploymentsSleep: late}).GetUnchanged() {
			t.Error("an outdated step was taken")
		}
	})
}

func TestAnAppStaysAwakeInDoubt(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve(&deploymentpb.Deployment{Id: "blog"})
		w.serve(withIdle("web"))
		w.attach("web", deploymentpb.Phase_PHASE_UNREADY, true)
		w.asleepAfter(2*idleLimit, "")
		w.attach("web", deploymentpb.Phase_PHASE_READY, false)
		w.asleepAfter(2*idleLimit, "")
		w.mute.Store(true)
		w.attach("web", deploymentpb.Phase_PHASE_READY, true)
		w.asleepAfter(2*idleLimit, "")
		w.dead.Store(true)
		w.asleepAfter(idleLimit, "web")
		w.attach("web", deploymentpb.Phase_PHASE_READY, true) // It has woken by itself.
		w.asleepAfter(0, "")
	})
}
