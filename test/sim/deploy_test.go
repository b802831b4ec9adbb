package sim

import (
	"slices"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/recipepb"
	"waypoint/internal/ids"
)

// This file follows the pipeline of package runner, for one app that has all volumes.

func up(a *attempt) {
	if a.spec.GetAtomic() {
		for _, name := range a.shape.volumes {
			ensureVolume(a, name)
		}
		ensureDatabase(a)
		atomically(a, func() { deploy(a) })
		a.reach("an atomic update")
	} else {
		hasData := len(a.site.volumes())+len(a.site.databases()) > 0
		if hasData && a.spec.GetImport() == nil {
			_ = try(func() { takeCheckpoint(a) }) // The job goes on without one.
		}
		ensureDatabase(a)
		deploy(a)
	}
	pruneDeployments(a)
}

func ensureDatabase(a *attempt) {
	isTrial := a.site.workspace == trialWorkspace // The files that an import writes have no database block.
	if a.shape.hasDatabase && !isTrial && readyDatabase(a, databaseName) == nil {
		createDatabase(a, databaseName, &databasepb.Spec{}, content{})
	}
}

// deploy starts a new version and releases it. Outside of an atomic update, a failure starts the old version again.
func deploy(a *attempt) {
	d := &deploymentpb.Deployment{
		Id: ids.New(), App: a.site.ref(app), Fence: a.fence, Plugin: "docker", Instances: 1, Storage: &deploymentpb.Storage{},
	}
	for _, name := range a.shape.volumes {
		v := ensureVolume(a, name)
		d.Storage.MountedCopies = append(d.Storage.MountedCopies, v.GetId())
		d.Storage.Volumes = append(d.Storage.Volumes, &deploymentpb.Volume{
			Name: name, Id: v.GetId(), Source: v.Source(), Host: v.GetWriter(), HasCopies: true,
		})
	}
	previous := a.site.serving()
	a.call(&commandpb.DeploymentCreate{Deployment: d})
	err := try(func() {
		startVersion(a, d)
		a.call(&commandpb.DeploymentFinish{Id: d.GetId(), Fence: a.fence})
		a.call(&commandpb.RecipePut{Id: d.GetId(), Fence: a.fence, Recipe: &recipepb.Recipe{Image: "image", Sealed: sealed()}})
		release(a, d)
	})
	if err == nil {
		return
	}
	destroyDeployment(a, d)
	if previous != nil && !a.site.isHeld {
		start(a, previous)
	}
	check(err)
}

// startVersion stops the app, and starts a new version. That migrates the data in an atomic update, and may fail then.
func startVersion(a *attempt, d *deploymentpb.Deployment) {
	stopApps(a)
	isOfJob := func(s *copiespb.Snapshot) bool { return s.GetOfCheckpoint() && s.GetJobId() == a.job.GetId() }
	for _, id := range d.GetStorage().GetMountedCopies() {
		if !slices.ContainsFunc(a.tx.Copies(id).GetSnapshots(), isOfJob) {
			takeSnapshot(a, id, &copiespb.Snapshot{Id: ids.New(), Kind: copiespb.Snapshot_KIND_DEPLOYMENT, App: app})
		}
	}
	start(a, d)
	if !a.spec.GetAtomic() {
		return
	}
	for _, part := range a.site.parts() {
		written := a.storage.newWrite()
		a.work("migrate " + part + " with " + written.String())
		if !a.site.write(part, written) {
			fail("the new version has crashed")
		}
		a.site.migration[part] = written
	}
	if a.faults.areOn && a.chance(0.4) {
		fail("the new version does not become ready")
	}
}

func start(a *attempt, d *deploymentpb.Deployment) {
	a.work("start deployment " + d.GetId())
	a.site.running = append(without(a.site.running, d), d)
}

func without(list []*deploymentpb.Deployment, d *deploymentpb.Deployment) []*deploymentpb.Deployment {
	return slices.DeleteFunc(list, func(other *deploymentpb.Deployment) bool { return other.GetId() == d.GetId() })
}

func stopApps(a *attempt) {
	if len(a.site.running) > 0 {
		a.work("stop the apps")
		a.site.running = nil
	}
}

func release(a *attempt, d *deploymentpb.Deployment) {
	id := ids.New()
	a.call(&commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: d.GetApp(), Fence: a.fence, DeploymentId: d.GetId()}})
	a.call(&commandpb.ReleaseFinish{Id: id, Fence: a.fence})
}

func destroyDeployment(a *attempt, d *deploymentpb.Deployment) {
	a.pause()
	a.site.running = without(a.site.running, d)
	a.call(&commandpb.DeploymentDestroy{Id: d.GetId(), Fence: a.fence})
}

func destroyApps(a *attempt) {
	for _, d := range a.site.deployments() {
		destroyDeployment(a, d)
	}
}

// pruneDeployments keeps the serving deployment, and the newest other one.
func pruneDeployments(a *attempt) {
	others := without(a.site.deployments(), a.site.serving())
	for _, d := range others[min(1, len(others)):] {
		destroyDeployment(a, d)
	}
}

// undoLostJob destroys what a job with a lost runner has begun, and starts the serving deployment again.
func undoLostJob(a *attempt) {
	for _, id := range a.spec.GetLost().GetDeploymentIds() {
		if d := a.tx.Deployment(id); d != nil {
			destroyDeployment(a, d)
		}
	}
	if serving := a.site.serving(); slices.Contains(a.spec.GetDeploymentIds(), serving.GetId()) {
		start(a, serving)
	}
}
