package sim

import (
	"maps"
	"slices"

	"waypoint/api/authpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/recipepb"
	"waypoint/fsm/state"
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
		a.needsCheckpoint = len(a.site.volumes())+len(a.site.databases()) > 0 && a.spec.GetImport() == nil && !a.spec.GetRehearsal()
		ensureDatabase(a)
		deploy(a)
	}
	pruneDeployments(a)
}

// redeploy deploys the serving version again, as if its swarm were lost.
func redeploy(a *attempt) {
	if a.site.serving() != nil && !hasMissingVolume(a.site) {
		deploy(a)
		pruneDeployments(a)
	}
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
	create := &commandpb.DeploymentCreate{Deployment: d}
	if a.needsCheckpoint { // Only a deployment with the entrypoint gets a way back.
		d.Entrypoint = true
		create.Token = &authpb.Token{Id: ids.New()}
	}
	a.call(create)
	err := try(func() {
		startVersion(a, d)
		a.call(&commandpb.DeploymentFinish{Id: d.GetId(), Fence: a.fence})
		recipe := &recipepb.Recipe{Image: "image", Sealed: sealed()}
		if !a.breaks(0.1) {
			recipe.SavedImage = &checkpointpb.Image{Digest: d.GetId()}
		}
		a.call(&commandpb.RecipePut{Id: d.GetId(), Fence: a.fence, Recipe: recipe})
		release(a, d)
	})
	if err == nil {
		return
	}
	mayStart := returnFiles(a, d.GetId())
	destroyDeployment(a, d)
	if previous != nil && !a.site.isHeld && mayStart {
		start(a, previous)
	}
	check(err)
}

// startVersion stops the app, and starts a new version. That migrates the data in an "up", and may fail then.
func startVersion(a *attempt, d *deploymentpb.Deployment) {
	replaces := len(a.site.running) > 0
	stopApps(a)
	if a.needsCheckpoint {
		announce := &commandpb.DeploymentStart{Id: d.GetId(), Fence: a.fence, WantsWayBack: replaces, SnapshotId: ids.New()}
		_ = try(func() { announce.CheckpointId = takeCheckpointOnce(a, false).GetId() }) // The job goes on without one.
		a.call(announce)
	}
	for _, id := range d.GetStorage().GetMountedCopies() {
		snapshot := &copiespb.Snapshot{Id: ids.New(), Kind: copiespb.Snapshot_KIND_DEPLOYMENT, App: app}
		for _, s := range a.tx.Copies(id).GetSnapshots() {
			isOfVersion := s.GetVersion() == a.tx.Deployment(d.GetId()).GetSequence()
			if s.GetJobId() == a.job.GetId() && (s.GetOfCheckpoint() || isOfVersion) {
				snapshot = s
			}
		}
		if snapshot.GetRound() == nil {
			takeSnapshot(a, id, snapshot)
		}
	}
	if a.needsCheckpoint && a.faults.areOn && a.chance(0.4) {
		damageFiles(a, d)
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
	for _, other := range a.site.deployments() {
		if state.HasWayBack(other) { // The model has no instances, whose readiness has the same effect.
			check(a.send(a.name, commandpb.NodeTokenID(a.host.name), &commandpb.DeploymentReach{Id: other.GetId()}))
		}
	}
}

// damageFiles runs a new version that writes to all volumes, and never becomes ready.
func damageFiles(a *attempt, d *deploymentpb.Deployment) {
	a.site.running = append(a.site.running, d)
	for _, name := range a.shape.volumes {
		a.work("damage " + name)
		a.site.write(name, a.storage.newWrite())
	}
	fail("the new version does not become ready")
}

// returnFiles takes the way back of a failed deployment, and reports whether the earlier version may start. It gives up
// no write, so checkAcknowledged finds any that it drops.
func returnFiles(a *attempt, id string) (mayStart bool) {
	way := a.tx.Deployment(id).GetWayBack()
	err := try(func() {
		if !state.HasWayBack(a.tx.Deployment(id)) {
			fail("the files stay")
		}
		a.work("stop the failed version")
		a.site.running = without(a.site.running, a.tx.Deployment(id))
		for _, volumeID := range slices.Sorted(maps.Keys(way.GetSnapshots())) {
			returnVolume(a, a.tx.Copies(volumeID), way.GetSnapshots()[volumeID])
		}
		a.reach("the return of a failed deployment's files")
	})
	return err == nil || len(way.GetSnapshots()) < 2 || !a.tx.Deployment(id).GetWayBack().GetBegun()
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
		if !returnFiles(a, id) {
			fail("only some volumes may have returned")
		}
		if d := a.tx.Deployment(id); d != nil {
			destroyDeployment(a, d)
		}
	}
	if serving := a.site.serving(); slices.Contains(a.spec.GetDeploymentIds(), serving.GetId()) {
		start(a, serving)
	}
}
