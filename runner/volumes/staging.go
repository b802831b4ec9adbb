package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/journalpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/task"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// This file builds an earlier state of a volume with copies in the store of this machine, while the apps serve. It begins
// with the first of these that exists:
//
//  1. The snapshot of the backup. Only the journal is downloaded.
//  2. The present files. Restic reads them all, and downloads what differs.
//  3. Nothing. Restic downloads all files.

const (
	// guardInterval is the time between two looks at the room of a store that a job writes to.
	guardInterval = 250 * time.Millisecond
	// passInterval is how often a job tells the cluster that it has not abandoned a new volume.
	passInterval = time.Hour
)

// earlierState is the files that a job builds.
type earlierState struct {
	seed *copiespb.Seed
	// image provides the image with restic, and read calls fn with the opened repository. Both are nil if the journal has all
	// files.
	image func(context.Context) (string, error)
	read  func(ctx context.Context, toolbox *dockervolume.Toolbox, fn snapshotFunc) error
	point *journalpb.Point // may be nil
}

type snapshotFunc func(context.Context, *restic.Repository, restic.Snapshot) error

// staging is a directory in the store that no app finds: a clone of a volume, or the files of a new volume.
type staging struct {
	job     *Job
	engine  *dockervolume.Volume // starts the containers
	volume  *copiespb.Volume     // as it was when the directory was made
	id      string               // of the clone, or copiespb.FillID
	hasBase bool                 // the directory has the files of the backup
	isEmpty bool
}

// stageClone makes a clone of a volume that this machine writes to. The clone ends with the whole job.
func stageClone(ctx context.Context, j *Job, engine *dockervolume.Volume, volumeID string, seed *copiespb.Seed) (*staging, error) {
	c := j.Copies
	v, err := c.await(ctx, volumeID, writerLimit, func(v *copiespb.Volume) (string, error) {
		if v.GetPhase() < copiespb.Volume_PHASE_STARTING {
			return "its handover to end", nil
		}
		return "", nil
	})
	if err != nil {
		return nil, err
	}
	if !strings.EqualFold(v.GetWriter(), engine.Host) {
		return nil, errMoved(v)
	}
	origin := v.OriginFor(seed)
	s := &staging{job: j, engine: engine, volume: v, id: cloneID(j), hasBase: origin.GetRound() != nil, isEmpty: origin == nil}
	if !s.hasBase && !s.isEmpty {
		present := &copiespb.Snapshot{Kind: copiespb.Snapshot_KIND_STAGED}
		v, err = c.takeSnapshot(ctx, volumeID, present, transferLimit)
		if err != nil {
			return nil, err
		}
		origin.Round = v.Snapshot(present.GetId()).GetRound()
	}
	if err := s.askForClone(ctx, &copiespb.Clone{Origin: origin.GetRound()}); err != nil {
		return nil, err
	}
	return s, s.await(ctx, writerLimit, func(v *copiespb.Volume) (string, error) {
		if v.CloneReport(s.id) == nil {
			return v.GetWriter() + " to make a clone", nil
		}
		return "", nil
	})
}

// cloneID is the same in all parts of an attempt.
func cloneID(j *Job) string {
	attempt := cmp.Or(j.Spec.GetPartOf(), j.Fence)
	return ids.Derive(attempt.GetJobId(), int(attempt.GetAttempt()))
}

func (s *staging) askForClone(ctx context.Context, clone *copiespb.Clone) error {
	snapshot := &copiespb.Snapshot{Id: s.id, Kind: copiespb.Snapshot_KIND_STAGED, Clone: clone}
	request := &copiespb.TakeSnapshotRequest{Fence: s.job.Fence, Id: s.volume.GetId(), Snapshot: snapshot}
	if _, err := s.job.Copies.API.TakeSnapshot(ctx, request); err != nil {
		return fmt.Errorf("clone volume %s: %w", s.volume.GetName(), err)
	}
	return nil
}

// stageVolume makes the job's volume on this machine, or finds what an interrupted job has left of it. The workspace gets it
// with Copies.EndFill. If the volume cannot have copies, the error has the kind Unimplemented.
func stageVolume(ctx context.Context, j *Job, engine *dockervolume.Volume, seed *copiespb.Seed) (*staging, error) {
	s := &staging{job: j, engine: engine, id: copiespb.FillID}
	var err error
	s.volume, err = s.beginPass(ctx, seed)
	if err != nil {
		return nil, err
	}
	fill := s.volume.GetFill()
	s.hasBase = fill.GetPass() == 1 && fill.GetOrigin().GetRound() != nil
	s.isEmpty = fill.GetPass() == 1 && fill.GetOrigin() == nil
	if err := dockervolume.RemoveUsersOf(ctx, engine, s.files().Dir); err != nil {
		return nil, err
	}
	return s, s.awaitPass(ctx, fill.GetPass())
}

func (s *staging) beginPass(ctx context.Context, seed *copiespb.Seed) (*copiespb.Volume, error) {
	c, name := s.job.Copies, s.job.Spec.GetVolume()
	return c.provide(ctx, &copiespb.ProvideRequest{Name: name, Options: c.options(name, 0), Writer: s.engine.Host, Seed: seed})
}

func (s *staging) awaitPass(ctx context.Context, pass uint32) error {
	return s.await(ctx, transferLimit, func(v *copiespb.Volume) (string, error) {
		if v.Holder(v.GetWriter()).GetHolding().GetFilledPass() < pass || v.GetPhase() != copiespb.Volume_PHASE_ACTIVE {
			return "its machines to store the files", nil
		}
		return "", nil
	})
}

func (s *staging) files() dockervolume.Fetched {
	return dockervolume.Fetched{Volume: s.engine, Dir: copiespb.SnapshotPath(s.volume.GetId(), s.id), Entrypoint: s.job.Entrypoint}
}

// check fails if the directory is lost or has no room.
func (s *staging) check(v *copiespb.Volume) error {
	const remedy = `make room on its disk, or delete old snapshots with "waypoint volume snapshots"`
	holding := v.Holder(v.GetWriter()).GetHolding()
	isNew := s.id == copiespb.FillID
	switch {
	case v.GetRemoved() || v.GetGeneration() != s.volume.GetGeneration() || (!isNew && v.Snapshot(s.id) == nil):
		return errs.New(errs.Conflict, "volume %s has changed its primary machine, or was removed: try again", v.GetName())
	case holding.GetBroken():
		return errs.New(errs.Conflict, "%s cannot write to volume %s: %s", v.GetWriter(), v.GetName(), holding.GetProblem())
	case isNew && v.Shortage().IsFull() && v.Shortage().GetOfStore():
		return errs.New(errs.Exhausted, "the files do not fit into the volume storage on %s: %s", v.GetWriter(), remedy)
	case v.CloneReport(s.id).GetProblem() != "":
		return errs.New(errs.Exhausted, "on %s, %s: %s", v.GetWriter(), v.CloneReport(s.id).GetProblem(), remedy)
	}
	return nil
}

// await is like Copies.await, and fails with check.
func (s *staging) await(ctx context.Context, limit time.Duration, missing func(*copiespb.Volume) (string, error)) error {
	_, err := s.job.Copies.await(ctx, s.volume.GetId(), limit, func(v *copiespb.Volume) (string, error) {
		if err := s.check(v); err != nil {
			return "", err
		}
		return missing(v)
	})
	return err
}

// build gives the directory an earlier state. It stops before the store's other volumes run out of room.
func (s *staging) build(ctx context.Context, wanted earlierState) error {
	ctx, cancel := context.WithCancel(ctx)
	var cause error
	var guarding task.WaitGroup
	guarding.Go(func() {
		cause = s.guard(ctx)
		cancel()
	})
	err := s.write(ctx, wanted)
	cancel()
	guarding.Wait()
	return cmp.Or(cause, err)
}

// guard returns the first failure of check, or nil when ctx ends.
func (s *staging) guard(ctx context.Context) error {
	passAt := time.Now()
	for task.Sleep(ctx, guardInterval) == nil {
		answer, err := s.job.Copies.API.Get(ctx, &copiespb.GetRequest{Id: s.volume.GetId()})
		if err != nil && !errs.Is(err, errs.NotFound) {
			continue
		}
		if err := s.check(answer.GetVolume()); err != nil {
			return err
		}
		if s.id == copiespb.FillID && time.Since(passAt) > passInterval {
			passAt = time.Now()
			_, _ = s.beginPass(ctx, &copiespb.Seed{}) // The cluster waits a day for one that succeeds.
		}
	}
	return nil
}

func (s *staging) write(ctx context.Context, wanted earlierState) error {
	if !s.hasBase && wanted.read != nil {
		doing := "comparing the files with the backup"
		if s.isEmpty {
			doing = "reading the backup"
		}
		err := s.withBackup(ctx, wanted, func(ctx context.Context, repo *restic.Repository, backup restic.Snapshot) error {
			return repo.Overwrite(ctx, backup, dockervolume.ScratchDir, dockervolume.DataDir, s.job.startProgress(doing))
		})
		if err != nil {
			return err
		}
	}
	return journal{s.job}.replay(ctx, s.files(), wanted.point)
}

// withBackup calls fn with a repository whose restic has the directory.
func (s *staging) withBackup(ctx context.Context, wanted earlierState, fn snapshotFunc) error {
	image, err := wanted.image(ctx)
	if err != nil {
		return err
	}
	toolbox, err := s.files().StartToolbox(ctx, image)
	if err != nil {
		return err
	}
	defer toolbox.Close(ctx)
	return wanted.read(ctx, toolbox, fn)
}

// describe says for users how the files were built.
func (s *staging) describe() string {
	switch {
	case s.hasBase:
		return "built from the backup's snapshot on " + s.engine.Host
	case s.isEmpty:
		return "read from the bucket and verified on " + s.engine.Host
	}
	return "compared with the files on " + s.engine.Host + ", and read what differs"
}

// seal returns when the files are durable, and the volume's copies have them.
func (s *staging) seal(ctx context.Context) error {
	s.job.Progress("storing the files")
	if s.id == copiespb.FillID {
		v, err := s.beginPass(ctx, &copiespb.Seed{})
		if err != nil {
			return err
		}
		return s.awaitPass(ctx, v.GetFill().GetPass()) // This fails if a user has removed the volume, and v is another one.
	}
	if err := s.askForClone(ctx, &copiespb.Clone{Sealed: true}); err != nil {
		return err
	}
	acceptedAt := time.Now() // when no copy last refused; one that is short of room first evicts snapshots
	return s.await(ctx, transferLimit, func(v *copiespb.Volume) (string, error) {
		if v.Snapshot(s.id).GetRound() == nil {
			return v.GetWriter() + " to store the files", nil
		}
		machine, refusal := awaitedCopy(v, s.id, s.volume.GetConfirmers())
		switch {
		case machine == "":
			return "", nil
		case refusal == "":
			acceptedAt = time.Now()
		case time.Since(acceptedAt) > 2*snapshotLimit:
			return "", errs.New(errs.Exhausted, "the copy on %s cannot take the files: %s", machine, refusal)
		}
		return "the copy on " + machine + " to get the files", nil
	})
}

// awaitedCopy returns a machine that lacks a clone although its copy was current, and why its store refuses that, if it does.
// A machine that is out of reach gets the files later, like any other change.
func awaitedCopy(v *copiespb.Volume, cloneID string, wereCurrent []string) (machine, refusal string) {
	for _, machine := range v.CloneReport(cloneID).GetLacking() {
		refusal := v.Holder(machine).GetHolding().GetProblem()
		if slices.Contains(wereCurrent, machine) && (refusal != "" || v.Lag(machine).GetProblem() == "") {
			return machine, refusal
		}
	}
	return "", ""
}
