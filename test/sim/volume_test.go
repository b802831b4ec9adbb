package sim

import (
	"slices"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
	"waypoint/internal/ids"
)

// This file follows runner/volumes.

const (
	writerLimit = 2 * time.Minute
	copyLimit   = 10 * time.Second
)

func volumeOptions() *copiespb.Options { return &copiespb.Options{Copies: 3} }

func canBeMounted(v *copiespb.Volume) bool {
	return v.GetFill() == nil && v.GetPhase() >= copiespb.Volume_PHASE_STARTING
}

// awaitVolume waits until the row of a volume meets a condition, and returns that row.
func awaitVolume(a *attempt, id, what string, condition func(*copiespb.Volume) bool) *copiespb.Volume {
	isGone := func() bool { return a.tx.Copies(id) == nil || a.tx.Copies(id).GetRemoved() }
	a.await(what, writerLimit, func() bool { return isGone() || condition(a.tx.Copies(id)) })
	if isGone() {
		fail("volume %s was removed", id)
	}
	return a.tx.Copies(id)
}

func awaitWriter(a *attempt, id string) *copiespb.Volume {
	return awaitVolume(a, id, "a writer", canBeMounted)
}

// awaitCopy waits for a current copy, and goes on without one after a while.
func awaitCopy(a *attempt, id string) {
	a.waitUntil(copyLimit, func() bool {
		v := a.tx.Copies(id)
		return len(v.GetHolders()) <= 1 || len(v.GetConfirmers()) > 0
	})
}

// takeSnapshot returns once a copy has the present files of a volume.
func takeSnapshot(a *attempt, id string, snapshot *copiespb.Snapshot) *copiespb.Volume {
	a.call(&commandpb.CopiesSnapshot{Request: &copiespb.TakeSnapshotRequest{Fence: a.fence, Id: id, Snapshot: snapshot}})
	v := awaitVolume(a, id, "a snapshot", func(v *copiespb.Volume) bool {
		s := v.Snapshot(snapshot.GetId())
		return s == nil || s.GetRound() != nil
	})
	if v.Snapshot(snapshot.GetId()) == nil {
		check(errChangedWriter(v))
	}
	return v
}

func errChangedWriter(v *copiespb.Volume) error {
	return errs.New(errs.Conflict, "volume %s has changed its primary machine", v.GetName())
}

func confirmFiles(a *attempt, id string) *copiespb.Volume {
	return takeSnapshot(a, id, &copiespb.Snapshot{Id: ids.New(), Kind: copiespb.Snapshot_KIND_BACKUP})
}

func flushVolumes(a *attempt) {
	for _, v := range a.site.volumes() {
		if v.GetFill() == nil {
			awaitWriter(a, v.GetId())
			confirmFiles(a, v.GetId())
		}
	}
}

// provideVolume sends a request about a volume, and returns the volume's ID.
func provideVolume(a *attempt, request *copiespb.ProvideRequest) string {
	request.Fence = a.fence
	request.Options = volumeOptions()
	a.call(&commandpb.CopiesProvide{Id: ids.New(), Request: request})
	return a.site.volume(request.GetName()).GetId()
}

// ensureVolume creates an empty volume, unless there is one.
func ensureVolume(a *attempt, name string) *copiespb.Volume {
	v := a.site.volume(name)
	if v.GetFill() != nil {
		fail("volume %s is half filled", name)
	}
	if v != nil {
		return awaitWriter(a, v.GetId())
	}
	return awaitWriter(a, provideVolume(a, &copiespb.ProvideRequest{Name: name}))
}

func createVolumes(a *attempt) {
	for _, name := range a.spec.GetNewVolumes() {
		if a.site.volume(name) == nil {
			ensureVolume(a, name)
		}
	}
}

// endFill waits until a volume has the files of its source, and gives it to the workspace.
func endFill(a *attempt, id string) {
	provideVolume(a, &copiespb.ProvideRequest{Name: awaitPass(a, id).GetName(), EndFill: true})
}

func awaitPass(a *attempt, id string) *copiespb.Volume {
	v := awaitVolume(a, id, "the files", func(v *copiespb.Volume) bool {
		return handover.Broken(v) || v.Holder(v.GetWriter()).GetHolding().GetFilledPass() >= v.GetFill().GetPass()
	})
	if handover.Broken(v) {
		fail("cannot fill volume %s", v.GetName())
	}
	return v
}

// ownFiles returns the files of a volume that the attempt has mounted. The mount ends with the generation.
func ownFiles(a *attempt, mounted *copiespb.Volume) *replica {
	r := a.host.replicas[mounted.GetId()]
	if r == nil || !r.isWriting || r.filesOf != mounted.GetGeneration() {
		check(errChangedWriter(mounted))
	}
	return r
}

// serveFiles writes to a volume for the user. The path in the job's spec stands for the files, unless they come from a
// backup.
func serveFiles(a *attempt) {
	name := a.spec.GetVolume()
	files := a.storage.uploads[a.spec.GetFiles().GetPath()]
	if a.spec.GetFiles().GetRestore() != nil {
		files = filesToRestore(a)
	}
	if a.site.volume(name) == nil {
		fail("there is no volume %s", name)
	}
	v := awaitWriter(a, a.site.volume(name).GetId())
	a.work("write " + files.String())
	r := ownFiles(a, v)
	r.files = r.files.with(files)
	awaitCopy(a, v.GetId())
	if confirmFiles(a, v.GetId()).GetGeneration() != v.GetGeneration() {
		check(errChangedWriter(v))
	}
	a.site.acknowledge(name, files)
	a.happen("%s: the upload is acknowledged", a.name)
}

// restoreMissingVolume fills a new volume with the files of a backup or of a point.
func restoreMissingVolume(a *attempt) {
	name := a.spec.GetVolume()
	if presentVolume(a.site, name) != nil {
		fail("the simulation leaves out this job for a volume that has files")
	}
	files := filesToRestore(a)
	a.work("fetch volume " + name)
	fetched := spare{a.host.name, a.site.workspace + "_" + name + "." + a.job.GetId()}
	a.storage.spares[fetched] = fetchedFiles{files, time.Now().Add(spareLifetime)}
	err := try(func() {
		var id string
		if state.MakesClones(a.tx) {
			id = fillInStore(a, &copiespb.Seed{}, files).GetId()
		} else {
			id = provideVolume(a, &copiespb.ProvideRequest{Name: name, Writer: a.host.name, FillSource: fetched.name})
		}
		endFill(a, id)
		if a.site.volume(name).GetId() == id { // Otherwise the user has removed it again.
			a.site.acknowledge(name, files)
		}
	})
	delete(a.storage.spares, fetched)
	check(err)
}

func placeVolumes(a *attempt) {
	volumes := slices.DeleteFunc(a.site.volumes(), func(v *copiespb.Volume) bool { return !canBeMounted(v) })
	a.work("label the writers")
	for _, v := range volumes {
		a.call(&commandpb.CopiesPlaced{Request: &copiespb.PlacedRequest{
			Fence: a.fence, Id: v.GetId(), Generation: v.GetGeneration(), Node: v.GetWriter(),
		}})
	}
}

// returnVolume takes a volume back to a snapshot, so that no takeover can undo that.
func returnVolume(a *attempt, v *copiespb.Volume, snapshotID string) {
	const attempts = 5
	var err error
	for range attempts {
		err = try(func() { returnVolumeOnce(a, v.GetId(), snapshotID) })
		if !errs.Is(err, errs.Conflict) {
			break
		}
	}
	check(err)
}

func returnVolumeOnce(a *attempt, id, snapshotID string) {
	v := awaitVolume(a, id, "a primary machine that answers", func(v *copiespb.Volume) bool { return a.tx.IsInUse(v) })
	a.call(&commandpb.CopiesRestore{SnapshotId: ids.New(), Request: &copiespb.RestoreRequest{
		Project: project, Workspace: v.GetWorkspace(), Name: v.GetName(), SnapshotId: snapshotID,
	}})
	generation := a.tx.Copies(id).GetGeneration()
	awaitWriter(a, id)
	awaitCopy(a, id)
	v = confirmFiles(a, id)
	if v.GetGeneration() != generation || v.GetHandover().GetSnapshotId() != snapshotID {
		check(errChangedWriter(v))
	}
}
