package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/errs"
)

// Summary describes a new backup.
type Summary struct {
	ID    string `json:"snapshot_id"` // release 0.14 prints only its beginning
	Files uint64 `json:"total_files_processed"`
	Bytes uint64 `json:"total_bytes_processed"`
	Added uint64 `json:"data_added"` // bytes that no earlier backup has
}

// progressWriter reads restic's messages in JSON: it reports the percentage that is done, and decodes the summary.
func progressWriter(progress func(percent int), summary any) io.Writer {
	return &lineWriter{onLine: func(line []byte) {
		var message struct {
			Type string  `json:"message_type"`
			Done float64 `json:"percent_done"`
		}
		_ = json.Unmarshal(line, &message) // Older releases print lines of text too.
		switch message.Type {
		case "status":
			progress(int(100 * message.Done))
		case "summary":
			_ = json.Unmarshal(line, summary) // A caller that needs the summary notices an empty one.
		}
	}}
}

// Backup backs up a directory, as a snapshot with the given time and tags.
func (r *Repository) Backup(
	ctx context.Context, dir string, at time.Time, progress func(percent int), tags ...string,
) (Summary, error) {
	args := []string{
		"backup", "--json", "--cleanup-cache",
		"--host=" + snapshotHost,
		"--time=" + at.UTC().Format(time.DateTime),
		dir,
	}
	for _, tag := range tags {
		args = append(args, "--tag="+tag)
	}
	if used, known := r.usedSpace(ctx, dir); known {
		args = append(args, fmt.Sprint("--tag=", usedTag, used))
	}
	var summary Summary
	err := r.run(ctx, progressWriter(progress, &summary), nil, args...)
	const exitIncomplete = 3 // Restic has made a snapshot, but could not read all files.
	exit, ok := errors.AsType[*exitError](err)
	if !ok || exit.code != exitIncomplete {
		return summary, err
	}
	if exit.unreadable != "" {
		return summary, errs.New(errs.Conflict, "the backup is incomplete: %s", exit.unreadable)
	}
	return summary, nil // The app has only deleted files during the backup, which is no failure.
}

// Expired returns how many of the snapshots, oldest first, are to be deleted now. Keep is how long snapshots are kept,
// and since is when the backups of the volume began.
func Expired(list []Snapshot, keep time.Duration, since, now time.Time) int {
	const alwaysKept = 2 // this many of the newest snapshots are never deleted
	if len(list) <= alwaysKept {
		return 0
	}
	expiredUntil := now.Add(-keep)
	if since.After(expiredUntil) {
		// The newest backups may be of an empty volume that has replaced a lost volume, so all older backups stay.
		return 0
	}
	// Deleting rewrites much of a repository, so it waits until the oldest snapshot has been expired for a while.
	slack := min(keep/10, 24*time.Hour)
	if list[0].Time.After(expiredUntil.Add(-slack)) {
		return 0
	}
	deletable := list[:len(list)-alwaysKept]
	count, _ := slices.BinarySearchFunc(deletable, expiredUntil, func(s Snapshot, t time.Time) int {
		return s.Time.Compare(t)
	})
	return count
}

// Forget deletes snapshots, and the data that only they have.
func (r *Repository) Forget(ctx context.Context, list []Snapshot) error {
	for part := range slices.Chunk(list, 1000) {
		args := []string{"forget", "--prune"}
		for _, s := range part {
			args = append(args, s.ID)
		}
		if err := r.run(ctx, io.Discard, nil, args...); err != nil {
			return err
		}
	}
	return nil
}

// Check checks that the repository has all that its snapshots refer to. With a key that only reads, it takes no lock.
func (r *Repository) Check(ctx context.Context, readOnly bool) error {
	if err := r.run(ctx, io.Discard, nil, "check", fmt.Sprint("--no-lock=", readOnly)); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	return nil
}
