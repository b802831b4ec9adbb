package containers

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// askInterval is how long the volumes of a member stay if it is replaced after its container has ended.
const askInterval = 10 * time.Minute

// Report tells the cluster that the container of a task has ended. Without a task it only asks whether the database has
// been destroyed, or has replaced its member on this machine.
type Report func(ctx context.Context, database, task string) (destroyed bool, err error)

// WatchDatabases reports each member of a database whose container ends in this engine. It also asks about each
// database that has volumes here, and removes those that no database needs. It returns when ctx ends or something
// fails.
func WatchDatabases(ctx context.Context, report Report) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reportAndClean := func(database, task string) error {
		destroyed, err := report(ctx, database, task)
		if err != nil || !destroyed {
			return err
		}
		return e.RemoveUnusedVolumes(ctx, labelDatabase, database)
	}
	ofDatabases := client.Filters{}.Add("label", labelDatabase)
	endedContainers := ofDatabases.Clone().
		Add("type", string(events.ContainerEventType)).
		Add("event", string(events.ActionDie), string(events.ActionDestroy))
	stream := e.Events(ctx, client.EventsListOptions{Filters: endedContainers})
	askAboutAll := func() error {
		volumes, err := e.VolumeList(ctx, client.VolumeListOptions{Filters: ofDatabases})
		if err != nil {
			return errs.New(errs.Unavailable, "list volumes: %w", err)
		}
		for _, v := range volumes.Items {
			if err := reportAndClean(v.Labels[labelDatabase], ""); err != nil {
				return err
			}
		}
		return nil
	}

	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			if err := askAboutAll(); err != nil {
				return err
			}
			again.Reset(askInterval)
		case event := <-stream.Messages:
			labels := event.Actor.Attributes
			if err := reportAndClean(labels[labelDatabase], labels[engine.LabelTask]); err != nil {
				return err
			}
		case err := <-stream.Err:
			return errs.New(errs.Unavailable, "follow the events of the Docker engine: %w", err)
		}
	}
}
