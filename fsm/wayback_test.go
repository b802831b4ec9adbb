package fsm_test

import (
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// withData returns a deployment of the app "web" that writes to the volume "data".
func withData(id string) *deploymentpb.Deployment {
	volumes := []*deploymentpb.Volume{{Name: "data", Id: "data", HasCopies: true}}
	storage := &deploymentpb.Storage{MountedCopies: []string{"data"}, Volumes: volumes, Shared: []string{"volume data"}, Writers: 1}
	return &deploymentpb.Deployment{Id: id, App: shopRef(), Entrypoint: true, Instances: 1, Storage: storage, Uses: []string{"cache"}}
}

func (k keeper) create(d *deploymentpb.Deployment) {
	k.Helper()
	create := &commandpb.DeploymentCreate{Deployment: d, Token: &authpb.Token{Id: "t-" + d.GetId()}}
	if job := d.GetFence().GetJobId(); job != "" {
		k.ok(k.as(commandpb.JobTokenID(job, 1), create))
		return
	}
	k.ok(k.do(create))
	k.ok(k.do(&commandpb.DeploymentFinish{Id: d.GetId()}))
}

// startLate lets the job "a" make a deployment, take its checkpoint only then, and ask for a way back.
func (k keeper) startLate(d *deploymentpb.Deployment, checkpointID string) *deploymentpb.WayBack {
	k.Helper()
	k.running("a", "new", inDefault(jobpb.Operation_OPERATION_UP))
	d.Fence = fenceOf("a", 1)
	k.create(d)
	token := commandpb.JobTokenID("a", 1)
	record := k.checkpointBy("a", "a", 1)
	record.Checkpoint.TakenAt = k.stampAt(k.now)
	k.ok(k.as(token, record))
	start := &commandpb.DeploymentStart{Id: d.GetId(), Fence: d.GetFence(), WantsWayBack: true, CheckpointId: checkpointID, SnapshotId: "own"}
	k.ok(k.as(token, start))
	return k.store.Read().Deployment(d.GetId()).GetWayBack()
}

func returnTo(snapshotID string) *commandpb.CopiesRestore {
	request := &copiespb.RestoreRequest{Project: "shop", Workspace: "default", Name: "data", SnapshotId: snapshotID}
	return &commandpb.CopiesRestore{Request: request, SnapshotId: "failed"}
}

func TestTheJobAfterALostOneTakesTheWayBack(t *testing.T) {
	k := newKeeper(t)
	if way := k.startLate(withData("new"), "a"); way.GetSnapshots()["data"] != "a" {
		t.Fatalf("the way back is %v", way)
	}
	if noted := k.store.Read().Checkpoint("a").GetKept().GetDeployments(); len(noted) != 1 {
		t.Errorf("the checkpoint names the deployments %v", noted)
	}
	check := &execpb.Session{Id: "s", InstanceId: "i", App: shopRef(), DeploymentId: "new", TokenId: commandpb.JobTokenID("a", 1)}
	k.ok(k.as(node1, &commandpb.ExecStart{Session: check}))
	k.ok(k.lead(&commandpb.JobExpire{Fence: fenceOf("a", 1), RestoreId: "cleanup"}))
	k.ok(k.lead(&commandpb.JobAssign{Id: "cleanup", RunnerId: "new"}))
	token := commandpb.JobTokenID("cleanup", 1)
	k.refused(errs.PermissionDenied, k.as(token, returnTo("another")))
	k.ok(k.as(token, returnTo("a")))
	k.hasRound("data", 9, "a")
	k.holds("data", "a", &copiespb.Holding{Writing: true})
	if len(k.kept()) != 1 {
		t.Errorf("before the deployment is destroyed, %v are kept", k.kept())
	}
	k.ok(k.as(token, &commandpb.DeploymentDestroy{Id: "new", Fence: fenceOf("cleanup", 1)}))
	v := k.copies("data")
	failed := v.Snapshot("failed")
	if v.GetBase().GetSequence() != 7 || failed.GetRound().GetSequence() != 9 || failed.HasServed() || len(k.kept()) > 0 {
		t.Errorf("the volume begins with %v, the failed files are %v, and %v are kept", v.GetBase(), failed, k.kept())
	}
}

func TestAWayBackDoesNotUseACheckpointFromBeforeTheStop(t *testing.T) {
	k := newKeeper(t)
	way := k.startLate(withData("new"), "")
	if way.GetSnapshots()["data"] != "own" || k.copies("data").Snapshot("own").GetVersion() != 1 {
		t.Errorf("the way back is %v, and the volume has %v", way, k.copies("data").GetSnapshots())
	}
}

func TestWhatMayHaveConfirmedAWriteClosesTheWayBack(t *testing.T) {
	for want, meanwhile := range map[string]func(keeper){
		"has been ready": func(k keeper) {
			k.ok(k.as(node1, &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
				Id: "i", DeploymentId: "new", NodeId: "n1", NodeBoot: "boot1", Generation: 1, Phase: deploymentpb.Phase_PHASE_READY,
			}}))
		},
		"has run a command": func(k keeper) {
			k.ok(k.as(node1, &commandpb.ExecStart{Session: &execpb.Session{Id: "s", InstanceId: "i", App: shopRef(), DeploymentId: "new"}}))
		},
		"has connected": func(k keeper) { k.ok(k.do(&commandpb.DeploymentReach{Id: "new"})) },
		"deployed meanwhile": func(k keeper) {
			k.create(&deploymentpb.Deployment{Id: "mail", App: k.app("mail"), Fence: fenceOf("a", 1)})
		},
		"job upload has written": func(k keeper) {
			k.running("upload", "new", uploadToData())
			k.succeed("upload")
		},
	} {
		t.Run(want, func(t *testing.T) {
			k := newKeeper(t)
			k.startLate(withData("new"), "a")
			meanwhile(k)
			result := k.as(commandpb.JobTokenID("a", 1), returnTo("a"))
			k.refused(errs.Invalid, result)
			if !strings.Contains(result.GetError().String(), want) {
				t.Errorf("the refusal is %v", result.GetError())
			}
		})
	}
}

// app registers an app in the project.
func (k keeper) app(name string) *apppb.Ref {
	k.Helper()
	k.ok(k.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"web", name}}))
	return &apppb.Ref{Project: "shop", App: name, Workspace: "default"}
}

func TestOnlyAllOfAWorkspacesDataGetsAWayBack(t *testing.T) {
	worker := &deploymentpb.Service{Worker: true}
	for _, test := range []struct {
		app, want string
		other     *deploymentpb.Deployment
	}{
		{"cache", "", &deploymentpb.Deployment{Service: worker}},
		{"cache", "could reach", &deploymentpb.Deployment{}},
		{"cache", "could reach", &deploymentpb.Deployment{Service: worker, Uses: []string{"web"}}},
		{"cron", "could reach", &deploymentpb.Deployment{Service: worker}},
		{"cache", "mounts them too", &deploymentpb.Deployment{Service: worker, Storage: &deploymentpb.Storage{MountedCopies: []string{"data"}}}},
		{"cache", "writes to a directory", &deploymentpb.Deployment{Service: worker, Storage: &deploymentpb.Storage{Shared: []string{"directory /srv"}}}},
		{"cache", "volume spool would not go back", &deploymentpb.Deployment{
			Service: worker, Storage: &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{{Name: "spool", Source: "shop_spool", Host: "a"}}},
		}},
	} {
		k := newKeeper(t)
		test.other.Id = "other"
		test.other.App = k.app(test.app)
		k.create(test.other)
		way := k.startLate(withData("new"), "a")
		isOpen := len(way.GetSnapshots()) > 0
		if !strings.Contains(way.GetObstacle(), test.want) || isOpen != (test.want == "") {
			t.Errorf("beside %v, the way back is %v, want the obstacle %q", test.other, way, test.want)
		}
	}
	replicated := withData("new")
	replicated.Instances = 2
	if way := newKeeper(t).startLate(replicated, "a"); way.GetObstacle() != "volume data is shared" {
		t.Errorf("with two instances, the way back is %v", way)
	}
}
