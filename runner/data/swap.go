// Package data saves, copies and replaces the volumes and databases of a workspace. Whatever replaces data is a Swap,
// and one Driver takes all swaps through their steps.
//
// The package must not know deployments. Its caller stops and starts the apps.
//
// # A swap of data
//
// Restores, rollbacks, reverts, upgrades of databases and "waypoint volume cp -replace" all replace data in the same
// way. Each volume or database has a Swap, and Driver.Run takes them through three steps.
//
//  1. Fetch puts the other data beside the present data, while the apps serve. A database comes from
//     runner/databases.Job.createFrom. If anything cannot be fetched, nothing is installed.
//  2. The caller's Frame stops the apps, as runner.atomically does, and Install exchanges the data. The present data is
//     kept: a database under another name, and files in a snapshot or in another volume.
//  3. Discard removes the spares after any outcome. If the runner is lost, the next job repeats all three steps.
//
// The spare of a volume with copies is a machine/btrfs.Clone on its writer. It begins as the backup's cached snapshot,
// or as the present files under restic, and the journal is replayed on it. The sealed clone reaches the copies as a
// difference, and is installed like any snapshot. Until fsm/state.MakesClones holds, such a volume's spare is a Docker
// volume, as for plain ones.
//
// "waypoint restore" has no swap of its own. rpc/history.Service.PlanRestore chooses a backup, and returns the question
// and the jobs, which the command line or the web UI submits.
//
// Add a new swap to TestEveryStepFailsOnce, which fails each of its calls to the cluster and to the engine.
package data

import (
	"context"
	"errors"
	"fmt"
	"time"

	"waypoint/internal/task"
)

const (
	// parallelSwaps is how many concurrent swaps take a step at a time, unless the driver has no limit.
	parallelSwaps = 4
	// discardTimeout is the limit for one Discard, which happens even if the job was canceled.
	discardTimeout = 2 * time.Minute
)

// Swap replaces one volume or database. It belongs to an owner, such as a restore or an update, whose next job repeats
// all steps after an interruption. Fetch and Install return messages for users.
type Swap interface {
	// Fetch puts the other data beside the present data, while the apps serve.
	Fetch(ctx context.Context) (string, error)
	// Install exchanges the two while the apps are stopped. The present data is kept.
	Install(ctx context.Context) (string, error)
	// Discard removes all that the owner has left, except what its next job goes on from. It is called after any outcome
	// of the other steps, and also if they have not begun.
	Discard(ctx context.Context) error
}

// Stage names the stage of a job in which users see a step. A step with the zero value runs unseen.
type Stage struct{ Name, App string }

// Item is a swap, with how the driver runs it.
type Item struct {
	Swap
	Title                    string // such as "volume uploads"
	FetchStage, InstallStage Stage
	// Concurrent lets the steps run beside those of other items. Databases take turns instead, because each chooses an
	// address in the workspace's network.
	Concurrent bool
	// InstallsConcurrently is like Concurrent, for Install alone. It is for a database that Fetch has given its address.
	InstallsConcurrently bool
}

// Frame calls install while the apps are stopped, or returns an error.
type Frame func(ctx context.Context, install func(context.Context) error) error

// Unframed is the frame for apps that are stopped already, or that the swap stops itself.
func Unframed(ctx context.Context, install func(context.Context) error) error { return install(ctx) }

// Driver takes swaps through their steps.
type Driver struct {
	Items []Item
	// RunStage shows a step to users, as job.Job.Stage does.
	RunStage func(name, app string, step func() (string, error)) error
	// KeepsGoing lets the other items take a step after one has failed at it, so that the error names all failures.
	KeepsGoing bool
	// Unlimited lifts the limit of parallelSwaps, for steps that only wait for other machines.
	Unlimited bool
	// Warn gets the failures of Discard. If it is nil, Run returns them, so that the owner's next job tries again.
	Warn func(error)
}

// Run fetches all items, installs them in the frame, and discards them whatever has happened. Nothing is installed unless
// everything was fetched.
func (d Driver) Run(ctx context.Context, frame Frame) error {
	fetchesBeside := func(i Item) bool { return i.Concurrent }
	installsBeside := func(i Item) bool { return i.Concurrent || i.InstallsConcurrently }
	err := d.each(fetchesBeside, func(i Item) error { return d.step(ctx, i.FetchStage, i.Fetch) })
	if err == nil {
		err = frame(ctx, func(ctx context.Context) error {
			return d.each(installsBeside, func(i Item) error { return d.step(ctx, i.InstallStage, i.Install) })
		})
	}
	for _, item := range d.Items {
		failure := discard(ctx, item)
		if failure != nil && d.Warn != nil {
			d.Warn(failure)
		} else if failure != nil {
			err = errors.Join(err, failure)
		}
	}
	return err
}

func discard(ctx context.Context, item Item) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	if err := item.Discard(ctx); err != nil {
		return fmt.Errorf("a copy of %s may be left: %w", item.Title, err)
	}
	return nil
}

func (d Driver) step(ctx context.Context, stage Stage, do func(context.Context) (string, error)) error {
	if stage == (Stage{}) {
		_, err := do(ctx)
		return err
	}
	return d.RunStage(stage.Name, stage.App, func() (string, error) { return do(ctx) })
}

// each takes a step for all items, and returns when none is running.
func (d Driver) each(isConcurrent func(Item) bool, step func(Item) error) error {
	failures := make([]error, len(d.Items))
	slots := make(chan struct{}, parallelSwaps)
	var running task.WaitGroup
	for i, item := range d.Items {
		if !isConcurrent(item) {
			continue
		}
		running.Go(func() {
			if !d.Unlimited {
				slots <- struct{}{}
				defer func() { <-slots }()
			}
			failures[i] = step(item)
		})
	}
	for i, item := range d.Items {
		if isConcurrent(item) {
			continue
		}
		failures[i] = step(item)
		if failures[i] != nil && !d.KeepsGoing {
			break
		}
	}
	running.Wait()
	return errors.Join(failures...)
}
