// Package layers deletes the layers of images that no checkpoint needs from the cluster's bucket, as a task of the
// leader. It must not know how images are saved, or which checkpoints are kept.
package layers

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/blobs"
	"waypoint/internal/task"
)

const (
	interval = 24 * time.Hour
	// retryPause does not divide an hour, so that the attempts do not keep meeting the same backup.
	retryPause = 17 * time.Minute
)

// Pruner is the task. Every node has one, and the leader runs it.
type Pruner struct {
	Store  *state.Store
	Client func(*state.Tx) (*bucket.Client, error)
	Logger hclog.Logger
}

// Run works as the leader until ctx ends.
func (p Pruner) Run(ctx context.Context, _ leader.Term) error {
	for pause := retryPause; task.Sleep(ctx, pause) == nil; {
		isDone, err := p.Prune(ctx)
		if err != nil && ctx.Err() == nil {
			p.Logger.Warn("cannot delete unused images from the bucket", "error", err)
		}
		pause = retryPause
		if isDone {
			pause = interval
		}
	}
	return ctx.Err()
}

// Prune makes one attempt. It gives way to the jobs that may count on a layer before the state names it.
func (p Pruner) Prune(ctx context.Context) (isDone bool, err error) {
	tx := p.Store.Read()
	if !mayPrune(tx) {
		return false, nil
	}
	client, err := p.Client(tx)
	if err != nil {
		return false, err
	}
	store := blobs.Store{Client: client, Folder: tx.Bucket().GetFolder()}
	images := savedImages(tx)
	unused, err := store.Unused(ctx, images)
	if err != nil {
		return false, err
	}
	for _, digest := range unused {
		if now := p.Store.Read(); !mayPrune(now) || !slices.Equal(savedImages(now), images) {
			return false, nil
		}
		if err := store.Delete(ctx, digest); err != nil {
			return false, err
		}
	}
	return true, nil
}

func mayPrune(tx *state.Tx) bool {
	active := tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}})
	saves := func(job *jobpb.Job) bool { return job.GetSpec().SavesCheckpoint() || state.SavesImages(tx, job) }
	return tx.Bucket().Writable() && !tx.Bucket().Restoring() && !slices.ContainsFunc(active, saves)
}

// savedImages returns the sorted digests of the images that checkpoints, outlines and recipes have in the cluster's own folder.
func savedImages(tx *state.Tx) (digests []string) {
	for _, c := range append(tx.Checkpoints("", ""), state.Outlines(tx, state.WorkspaceRef{})...) {
		if c.GetFolder() != tx.Bucket().GetFolder() {
			continue
		}
		for _, image := range c.GetImages() {
			digests = append(digests, image.GetDigest())
		}
	}
	for _, recipe := range tx.Recipes() {
		if recipe.GetSavedImage() != nil && recipe.GetSavedFolder() == tx.Bucket().GetFolder() {
			digests = append(digests, recipe.GetSavedImage().GetDigest())
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
