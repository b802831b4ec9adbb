package containers

import (
	"context"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin/docker/engine"
)

// WatchDatabases tells report of each member of a database whose container ends in this engine, with the ID of its task. It
// also asks, without a task, about each database that has volumes here, and removes those of a destroyed one. It returns when
// ctx ends or something fails.
func WatchDatabases(ctx context.Context, report func(ctx context.Context, database, task string) (destroyed bool, err error)) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tell := func(database, task string) error {
		destroyed, err := report(ctx, database, task)
		if err != nil || !destroyed {
			return err
		}
		return removeDatabaseVolumes(ctx, e, database)
	}
	ofDatabases := client.Filters{}.Add("label", labelDatabase)
	stream := e.Events(ctx, client.EventsListOptions{
		Filters: ofDatabases.Clone().Add("type", string(events.ContainerEventType)).Add("event", string(events.ActionDie), string(events.ActionDestroy)),
	})
	volumes, err := e.VolumeList(ctx, client.VolumeListOptions{Filters: ofDatabases})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, v := range volumes.Items {
		if err := tell(v.Labels[labelDatabase], ""); err != nil {
			return err
		}
	}
	for {
		select {
		case event := <-stream.Messages:
			if err := tell(event.Actor.Attributes[labelDatabase], event.Actor.Attributes[engine.LabelTask]); err != nil {
				return err
			}
		case err := <-stream.Err:
			return errs.New(errs.Unavailable, "follow the events of the Docker engine: %w", err)
		}
	}
}
