package data

import (
	"context"
	"fmt"
	"time"

	"waypoint/internal/task"
)

const (
	// probeEvery is the time between two tries of the bucket during a backup.
	probeEvery = time.Minute
	// maxFailedProbes is how many tries in a row must fail, so that a short outage ends no backup.
	maxFailedProbes = 2
)

// whileBucketWorks runs work if a probe of the bucket succeeds, and ends it when later probes fail. With a bucket that is
// full or away, restic and pgBackRest would go on for many minutes without saying why, and other backups and restores of
// the workspace would wait.
func whileBucketWorks(ctx context.Context, probe, work func(context.Context) error) error {
	if err := probe(ctx); err != nil {
		return fmt.Errorf("try the cluster's bucket: %w", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var outage error
	var probing task.WaitGroup
	probing.Go(func() {
		outage = awaitOutage(ctx, probe)
		cancel(outage)
	})
	err := work(ctx)
	cancel(nil)
	probing.Wait()
	if err != nil && outage != nil {
		return outage
	}
	return err
}

// awaitOutage returns why the bucket does not work, or nil when ctx ends.
func awaitOutage(ctx context.Context, probe func(context.Context) error) error {
	failures := 0
	for task.Sleep(ctx, probeEvery) == nil {
		err := probe(ctx)
		if err == nil || ctx.Err() != nil {
			failures = 0
			continue
		}
		failures++
		if failures == maxFailedProbes {
			return fmt.Errorf("the cluster's bucket has failed during the backup: %w", err)
		}
	}
	return nil
}
