package sim

import (
	"cmp"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/api/workspacepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows runner/volumes/staging.go.

func cloneID(a *attempt) string {
	whole := cmp.Or(a.spec.GetPartOf(), a.fence)
	return ids.Derive(whole.GetJobId(), int(whole.GetAttempt()))
}

// checkSeed checks that a snapshot which stands in for a download has the files of the backup. Its round may be nil.
func checkSeed(a *attempt, round *copiespb.Round, saved content) {
	if round == nil {
		return
	}
	a.reach("a restore from the snapshot of a backup")
	if files := a.storage.filesOf(round); files != saved {
		a.violate("a restore begins with the %v, but its backup has the %v", files, saved)
	}
}

// fetchIntoStore builds the files that the job's volume has in a checkpoint, or at the job's point.
func fetchIntoStore(a *attempt, c *checkpointpb.Checkpoint) {
	name, point := a.spec.GetVolume(), a.spec.GetCheckpoint().GetPoint()
	files := dataAtPoint(a, c, point)[name]
	seed := &copiespb.Seed{SnapshotId: state.AtPoint(a.tx, c, point).Volume(name).GetSnapshotId(), Empty: point.JoinOf(name) != nil}
	saved := dataAtPoint(a, cmp.Or(a.tx.Checkpoint(point.GetBaseId()), c), nil)[name]
	present := presentVolume(a.site, name)
	if present == nil {
		if v := fillInStore(a, seed, files); v.GetFill().GetPass() == 1 {
			checkSeed(a, v.GetFill().GetOrigin().GetRound(), saved)
		}
		return
	}
	v := awaitWriter(a, present.GetId())
	origin := v.OriginFor(seed).GetRound()
	checkSeed(a, origin, saved)
	if origin == nil {
		now := &copiespb.Snapshot{Id: ids.New(), Kind: copiespb.Snapshot_KIND_STAGED}
		origin = takeSnapshot(a, v.GetId(), now).Snapshot(now.GetId()).GetRound()
	}
	clone := &copiespb.Snapshot{Id: cloneID(a), Kind: copiespb.Snapshot_KIND_STAGED, Clone: &copiespb.Clone{Origin: origin}}
	a.call(&commandpb.CopiesSnapshot{Request: &copiespb.TakeSnapshotRequest{Fence: a.fence, Id: v.GetId(), Snapshot: clone}})
	a.work("build a clone of volume " + name)
	a.storage.rounds = append(a.storage.rounds, files)
	ownFiles(a, v).clones[clone.GetId()] = &copiespb.Round{Sequence: uint64(len(a.storage.rounds))}
	takeSnapshot(a, v.GetId(), &copiespb.Snapshot{Id: clone.GetId(), Kind: clone.GetKind(), Clone: &copiespb.Clone{Sealed: true}})
}

// fillInStore writes the files of the job's new volume, and returns the row with which it has begun.
func fillInStore(a *attempt, seed *copiespb.Seed, files content) *copiespb.Volume {
	pass := func(seed *copiespb.Seed) *copiespb.Volume {
		return awaitPass(a, provideVolume(a, &copiespb.ProvideRequest{Name: a.spec.GetVolume(), Writer: a.host.name, Seed: seed}))
	}
	v := pass(seed)
	a.work("fill volume " + v.GetName())
	ownFiles(a, v).files = files
	if pass(&copiespb.Seed{}).GetId() != v.GetId() {
		fail("volume %s was removed", v.GetId())
	}
	return v
}

// installFromStore gives the workspace what fetchIntoStore has built.
func installFromStore(a *attempt, r *projectpb.Restore) {
	name := a.spec.GetVolume()
	v := a.site.volume(name)
	switch {
	case v.GetFill().GetJobId() == a.spec.GetPartOf().GetJobId():
		provideVolume(a, &copiespb.ProvideRequest{Name: name, EndFill: true})
	case v.Snapshot(cloneID(a)).GetRound() == nil:
		fail("the fetched files are gone")
	default:
		if !a.tx.WholeOf(a.job).RollsBackData() {
			takeSnapshot(a, v.GetId(), &copiespb.Snapshot{Id: r.GetId(), Kind: copiespb.Snapshot_KIND_RESTORE})
		}
		returnVolume(a, v, cloneID(a))
		a.reach("the installation of a clone")
	}
	advanceRestore(a, &workspacepb.AdvanceRequest{Volume: &deploymentpb.Volume{Name: name, HasCopies: true}})
}
