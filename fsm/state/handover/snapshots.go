package handover

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/backup"
	"waypoint/internal/ids"
)

const (
	// deploymentSnapshots is how many snapshots from before deployments a volume keeps for each app.
	deploymentSnapshots = 3
	// restoreSnapshots is how many snapshots from before restores a volume keeps at least.
	restoreSnapshots = 2
	// keptSnapshots bounds both kinds together, because an app leaves its snapshots behind when it is renamed.
	keptSnapshots = 48
	// takeoverSnapshots is how many rounds from before takeovers a volume keeps beside those.
	takeoverSnapshots = 2 * copiespb.EarlierRounds
	// keptEvictions is how many evictions a volume remembers.
	keptEvictions = 10
)

// pruneSnapshots drops the old snapshots of a volume. A snapshot that is not taken yet pushes out no other, and none
// is dropped before the writer has its files, because a restore may be about to read it.
func (w World) pruneSnapshots(v *copiespb.Volume) {
	if v.GetPhase() != starting && v.GetPhase() != active {
		return
	}
	var kept []*copiespb.Snapshot
	var restores, updates, takeovers, total int
	byApp := map[string]int{}
	isWayBack := w.waysBack(v)
	for _, s := range slices.Backward(v.GetSnapshots()) {
		keep := true
		switch {
		case s.GetRound() == nil || s.GetKind() == copiespb.Snapshot_KIND_BACKUP || s.GetInitial():
		case s.GetKind() == copiespb.Snapshot_KIND_STAGED: // Its job has ended while it was being installed.
			keep = s.GetJobId() != ""
		case s.GetKind() == copiespb.Snapshot_KIND_CACHE: // See cacheSnapshotsOf in package fsm.
		case s.GetKind() == copiespb.Snapshot_KIND_SCHEDULE: // It ends with its checkpoint, or when room is short.
			keep = s.GetOfCheckpoint()
		case s.GetOfCheckpoint(): // It ends with its checkpoint.
			byApp[s.GetApp()]++
			total++
		case s.GetOfUpdate():
			updates++
			keep = updates <= restoreSnapshots
		case s.GetKind() == copiespb.Snapshot_KIND_RESTORE:
			restores++
			keep = restores <= restoreSnapshots || isWayBack[s.GetId()]
		case s.GetKind() == copiespb.Snapshot_KIND_TAKEOVER:
			takeovers++
			keep = takeovers <= takeoverSnapshots
		default:
			byApp[s.GetApp()]++
			keep = byApp[s.GetApp()] <= deploymentSnapshots && total < keptSnapshots-restoreSnapshots
			if keep {
				total++
			}
		}
		if keep {
			kept = append(kept, s)
		}
	}
	slices.Reverse(kept)
	v.Snapshots = kept
}

// waysBack returns the IDs of the snapshots from before restores that users may still need.
func (w World) waysBack(v *copiespb.Volume) map[string]bool {
	if w.BeforeVersion7 {
		return nil
	}
	var snapshotIDs []string
	var times []time.Time
	for _, s := range slices.Backward(v.GetSnapshots()) {
		if s.GetKind() == copiespb.Snapshot_KIND_RESTORE && s.GetRound() != nil && !s.GetOfCheckpoint() && !s.GetOfUpdate() {
			snapshotIDs = append(snapshotIDs, s.GetId())
			times = append(times, s.GetCreatedAt().AsTime())
		}
	}
	if len(times) <= restoreSnapshots {
		return nil
	}
	stays := map[string]bool{}
	for i, isKept := range backup.StillRequested(times, times[0]) {
		stays[snapshotIDs[i]] = isKept
	}
	return stays
}

// JobNeeding returns the ID of a job that needs a snapshot and has not ended, or "".
type JobNeeding func(*copiespb.Snapshot) string

// DeleteSnapshots deletes the snapshots with some IDs, or none if one of them is unknown or in use. It changes v.
func DeleteSnapshots(v *copiespb.Volume, snapshotIDs []string, jobNeeding JobNeeding) error {
	for _, id := range snapshotIDs {
		s := v.Snapshot(id)
		if s.GetRound() == nil || s.GetKind() == copiespb.Snapshot_KIND_BACKUP {
			return errs.New(errs.NotFound, `volume %s has no snapshot %s: see "waypoint volume snapshots %[1]s"`,
				v.GetName(), id)
		}
		if job := jobNeeding(s); job != "" {
			return errs.New(errs.Conflict, "job %s needs the snapshot %s: wait for it, or cancel it", job, id)
		}
	}
	if v.GetPhase() != starting && v.GetPhase() != active {
		return errs.New(errs.Conflict, "volume %s is being moved or restored: wait for that", v.GetName())
	}
	v.Snapshots = slices.DeleteFunc(v.Snapshots, func(s *copiespb.Snapshot) bool {
		return slices.Contains(snapshotIDs, s.GetId())
	})
	return nil
}

// Evict deletes the automatic snapshots that a machine's last report names, unless they are in use. It changes v.
func (w World) Evict(v *copiespb.Volume, machine string, jobNeeding JobNeeding) {
	if w.BeforeVersion6 {
		return
	}
	for _, id := range Current(v, machine).GetEvict() {
		s := v.Snapshot(id)
		if !v.MayEvict(s) {
			continue
		}
		if err := DeleteSnapshots(v, []string{id}, jobNeeding); err != nil {
			continue // The machine sees that the snapshot stays, and names another one.
		}
		if s.IsListed() {
			v.Evictions = append(v.Evictions, &copiespb.Eviction{Snapshot: s, Machine: machine, EvictedAt: w.now()})
		}
	}
	v.Evictions = v.Evictions[max(0, len(v.Evictions)-keptEvictions):]
}

// keepEarlierRounds makes snapshots of the rounds before that of a takeover. No app has stopped for the takeover's
// round, so it can have a file that was being overwritten.
func keepEarlierRounds(v *copiespb.Volume, earlier []*copiespb.Round) {
	for _, round := range earlier {
		isKept := func(s *copiespb.Snapshot) bool {
			return s.GetRound().Compare(round) == 0 && s.IsListed()
		}
		takenAt := timestamppb.New(round.Time())
		if !takenAt.IsValid() || slices.ContainsFunc(v.GetSnapshots(), isKept) {
			continue
		}
		at := slices.IndexFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool { return s.GetRound().Compare(round) > 0 })
		if at < 0 {
			at = len(v.GetSnapshots())
		}
		v.Snapshots = slices.Insert(v.Snapshots, at, &copiespb.Snapshot{
			Id:        ids.Derive(fmt.Sprintf("%s/%d", v.GetId(), round.GetGeneration()), int(round.GetSequence())),
			Kind:      copiespb.Snapshot_KIND_TAKEOVER,
			Round:     round,
			CreatedAt: takenAt,
		})
	}
}

// awaitsLastRound reports whether a snapshot is the one that gets the writer's last round before a restore.
func awaitsLastRound(s *copiespb.Snapshot) bool {
	return s.GetKind() == copiespb.Snapshot_KIND_RESTORE && s.GetRound() == nil && s.GetJobId() == ""
}

// restoreRound keeps the writer's last round, which is the round of the volume's handover, as a snapshot. The round
// of the snapshot that is to be restored takes its place.
func restoreRound(v *copiespb.Volume) {
	h := v.GetHandover()
	for _, s := range v.GetSnapshots() {
		if awaitsLastRound(s) {
			s.Round = h.GetRound()
		}
	}
	h.Round = v.Snapshot(h.GetSnapshotId()).GetRound()
}

// abandonRestore gives up a restore whose writer has failed. The volume keeps its present files.
func abandonRestore(v *copiespb.Volume) {
	v.Handover.SnapshotId = ""
	v.Snapshots = slices.DeleteFunc(v.Snapshots, awaitsLastRound)
}
