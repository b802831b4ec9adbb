package volumes

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"

	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/filetree"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// sampleShares is after how many tests on clones all of a repository has been read.
const sampleShares = 12

// stagedRestore has the steps of a BackupRestore for a volume with copies. Its files never leave the store.
type stagedRestore struct {
	BackupRestore
	engine *dockervolume.Volume
}

func (r stagedRestore) wanted() earlierState {
	point := r.Job.Spec.GetCheckpoint().GetPoint()
	if point.JoinOf(r.name()) != nil {
		return earlierState{seed: &copiespb.Seed{Empty: true}, point: point}
	}
	return earlierState{seed: &copiespb.Seed{SnapshotId: r.saved().GetSnapshotId()}, image: r.Image, read: r.readBackup, point: point}
}

// stage returns nil if the files must go into a spare volume instead.
func (r stagedRestore) stage(ctx context.Context) (*staging, error) {
	present := r.Work.Volume(r.name())
	switch {
	case !r.Work.GetMakesClones():
		return nil, nil
	case present.GetHasCopies():
		return stageClone(ctx, r.Job, r.engine, present.GetId(), r.wanted().seed)
	case r.saved().GetOptions() == nil:
		return nil, nil
	}
	r.useSavedOptions()
	s, err := stageVolume(ctx, r.Job, r.engine, r.wanted().seed)
	if errs.Is(err, errs.Unimplemented) {
		return nil, nil
	}
	return s, err
}

func (r stagedRestore) fetch(ctx context.Context, s *staging) (string, error) {
	if err := s.build(ctx, r.wanted()); err != nil {
		return "", err
	}
	message := amount.Bytes(r.saved().GetBytes()) + ", " + s.describe()
	if sample := r.Work.GetRestore().GetSample(); sample > 0 && !s.isEmpty {
		share := (sample-1)%sampleShares + 1
		if err := r.proveBucket(ctx, s, share); err != nil {
			return "", err
		}
		message += fmt.Sprintf("; the bucket lists the same files, and share %d of %d of their data is sound", share, sampleShares)
	}
	return message, s.seal(ctx)
}

// proveBucket compares the files that a test has got from the machines with the backup's list, and reads a share of its data.
func (r stagedRestore) proveBucket(ctx context.Context, s *staging, share uint32) error {
	r.Job.Progress("comparing the files with the backup's list")
	var staged, saved fileSum
	serve := func(user filetree.Conn) error {
		return r.engine.Serve(ctx, dockervolume.Files{Path: ".", SnapshotDir: s.files().Dir, Entrypoint: r.Job.Entrypoint}, user)
	}
	err := useTree(serve, func(tree filetree.Tree) error {
		return filetree.List(tree, ".", filetree.AllLevels, func(e filetree.Entry) error {
			staged.add(e)
			return nil
		})
	})
	if err != nil {
		return err
	}
	return s.withBackup(ctx, r.wanted(), func(ctx context.Context, repo *restic.Repository, backup restic.Snapshot) error {
		if err := repo.List(ctx, backup, dockervolume.DataDir, ".", filetree.AllLevels, saved.add); err != nil {
			return err
		}
		if saved != staged {
			return errs.New(errs.Conflict, `the backup lists other names or sizes (%s) than its snapshot on %s has (%s): `+
				`make a new one with "waypoint backup now"`, amount.Count(saved.files, "file"), r.engine.Host, amount.Count(staged.files, "file"))
		}
		r.Job.Progress("reading a share of the backups")
		return repo.ReadShare(ctx, share, sampleShares)
	})
}

// fileSum stands for the names and sizes of regular files, in any order.
type fileSum struct {
	files  int
	digest [sha256.Size]byte
}

func (s *fileSum) add(e filetree.Entry) {
	if !e.Mode.IsRegular() {
		return
	}
	name := string([]rune(e.Path)) // Restic prints JSON, which replaces each byte that is not UTF-8.
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %s", e.Size, name))
	subtle.XORBytes(s.digest[:], s.digest[:], digest[:])
	s.files++
}

// staged returns the volume for which fetch has built the files, or nil.
func (r stagedRestore) staged(ctx context.Context) (*copiespb.Volume, error) {
	v, err := r.Job.Copies.named(ctx, r.name())
	isFilled := v.GetFill().GetJobId() != "" && v.GetFill().GetJobId() == r.Job.Spec.GetPartOf().GetJobId()
	if !isFilled && v.Snapshot(cloneID(r.Job)).GetRound() == nil {
		return nil, err
	}
	return v, nil
}

// compare builds the job's point in a clone of a new volume, and fails unless both have the same files.
func (r stagedRestore) compare(ctx context.Context, v *copiespb.Volume) error {
	s, err := stageClone(ctx, r.Job, r.engine, v.GetId(), r.wanted().seed)
	if err != nil {
		return err
	}
	if err := s.build(ctx, r.wanted()); err != nil {
		return err
	}
	return s.files().Compare(ctx, copiespb.SnapshotPath(v.GetId(), copiespb.FillID))
}

func (r stagedRestore) install(ctx context.Context, v *copiespb.Volume) (string, error) {
	c := r.Job.Copies
	message := "restored on " + v.GetWriter() + r.whereEarlierFilesAre()
	var err error
	switch {
	case v.GetFill() != nil:
		r.useSavedOptions()
		err = c.EndFill(ctx, r.name())
	case !r.Work.GetInPlace(): // Otherwise the update's checkpoint has the present files.
		// The snapshot has the ID of the restore, so that a repeated job takes no other one of the restored files.
		before := &copiespb.Snapshot{Id: r.Work.GetRestore().GetId(), Kind: copiespb.Snapshot_KIND_RESTORE}
		_, err = c.takeSnapshot(ctx, v.GetId(), before, transferLimit)
	}
	if err == nil && v.GetFill() == nil {
		_, err = Rollback{Copies: c, Volume: v, SnapshotID: cloneID(r.Job)}.Install(ctx)
	}
	if err != nil {
		return "", err
	}
	return message, r.record(ctx, &deploymentpb.Volume{Name: r.name(), HasCopies: true})
}
