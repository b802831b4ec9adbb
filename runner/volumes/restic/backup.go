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
	Files uint64 `json:"total_files_processed"`
	Bytes uint64 `json:"total_bytes_processed"`
	Added uint64 `json:"data_added"` // bytes that no earlier backup has
}

// progressWriter reads restic's messages in JSON: it reports the percentage that is done, and decodes the summary.
func progressWriter(progress func(percent int), summary any) io.Writer {
	return &lineWriter{each: func(line []byte) {
		var message struct {
			Type string  `json:"message_type"`
			Done float64 `json:"percent_done"`
		}
		_ = json.Unmarshal(line, &message) // older releases print text too
		switch message.Type {
		case "status":
			progress(int(100 * message.Done))
		case "summary":
			_ = json.Unmarshal(line, summary) // it is only for display
		}
	}}
}

// Backup backs up a directory, as a snapshot with this time.
func (r *Repository) Backup(ctx context.Context, dir string, at time.Time, progress func(percent int)) (Summary, error) {
	var summary Summary
	args := []string{"backup", "--json", "--cleanup-cache", "--host=" + host, "--time=" + at.UTC().Format(time.DateTime), dir}
	if used, known := r.used(ctx, dir); known {
		args = append(args, fmt.Sprint("--tag=", usedTag, used))
	}
	err := r.run(ctx, progressWriter(progress, &summary), nil, args...)
	const incomplete = 3
	var exit *exitError
	if !errors.As(err, &exit) || exit.code != incomplete {
		return summary, err
	}
	if exit.lost != "" { // apps delete files while they are backed up: that is no failure
		return summary, errs.New(errs.Conflict, "the backup is incomplete: %s", exit.lost)
	}
	return summary, nil
}

// Expired returns how many of the snapshots, oldest first, are to be deleted now. None is before keep has passed since
// the volume's backups began: the first ones may be of an empty volume in place of a lost one. Deleting rewrites
// much of a repository, so it waits until the oldest is expired by a tenth of keep, or a day.
func Expired(list []Snapshot, keep time.Duration, since, now time.Time) int {
	const always = 2 // of the newest ones stay
	limit := now.Add(-keep)
	if len(list) <= always || since.After(limit) || list[0].Time.After(limit.Add(-min(keep/10, 24*time.Hour))) {
		return 0
	}
	old, _ := slices.BinarySearchFunc(list[:len(list)-always], limit, func(s Snapshot, t time.Time) int { return s.Time.Compare(t) })
	return old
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

// Check checks that the repository has all that its snapshots refer to.
func (r *Repository) Check(ctx context.Context) error {
	if err := r.run(ctx, io.Discard, nil, "check"); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	return nil
}
