package restic

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
)

// checkpointTag begins the tag of a snapshot that belongs to a checkpoint. The name of its owner follows, because two
// clusters can write to the repository of a backup block.
const checkpointTag = "checkpoint-of="

// IsOfCheckpoint reports whether the snapshot ends with a checkpoint, and not by its age.
func (s Snapshot) IsOfCheckpoint() bool {
	return slices.ContainsFunc(s.Tags, func(tag string) bool { return strings.HasPrefix(tag, checkpointTag) })
}

// SaveCheckpoint is like Backup, for a checkpoint of an owner. The summary has the snapshot's full ID.
func (r *Repository) SaveCheckpoint(
	ctx context.Context, dir string, at time.Time, owner string, progress func(percent int),
) (Summary, error) {
	summary, err := r.Backup(ctx, dir, at, progress, checkpointTag+owner)
	if err != nil {
		return Summary{}, err
	}
	if len(summary.ID) == hex.EncodedLen(sha256.Size) {
		return summary, nil
	}
	list, err := r.snapshots(ctx)
	if err != nil {
		return Summary{}, err
	}
	for _, s := range list {
		if summary.ID != "" && strings.HasPrefix(s.ID, summary.ID) {
			summary.ID = s.ID
			return summary, nil
		}
	}
	return Summary{}, errs.New(errs.Unavailable, "the store does not list the new backup %q", summary.ID)
}

// Unneeded returns the snapshots of an owner's checkpoints that are to be deleted now. Needed has the IDs that
// checkpoints still name.
func Unneeded(list []Snapshot, owner string, needed []string, now time.Time) []Snapshot {
	const (
		// grace keeps the snapshots that recent manifests name, and those that a state from an archive does not know. That
		// is two days, after the day for which the checkpoints of an unchanged volume share a snapshot.
		grace = 72 * time.Hour
		// batch is how many snapshots are deleted together, because deleting rewrites much of a repository.
		batch = 24
	)
	unneeded := slices.DeleteFunc(slices.Clone(list), func(s Snapshot) bool {
		return !slices.Contains(s.Tags, checkpointTag+owner) || slices.Contains(needed, s.ID) || now.Sub(s.Time) < grace
	})
	if len(unneeded) < batch {
		return nil
	}
	return unneeded
}
