package engine

import (
	"context"
	"io"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/internal/backoff"
	"waypoint/internal/pace"
	"waypoint/runner/plugin"
)

// PrefetchImages keeps the images of the running services that mount volumes with copies in the engine of this machine,
// because a pull could take longer than all the rest of a takeover. Only a manager knows the services. The function
// passes each failed pull to report and tries again later. It returns when ctx ends.
func PrefetchImages(ctx context.Context, report func(image string, err error)) {
	for range pace.Backoff(ctx, time.Second, 15*time.Second) {
		if e, err := Connect(ctx); err == nil {
			prefetchImages(ctx, e, report)
			e.Close()
		}
	}
}

// prefetchImages is PrefetchImages for one connection. It returns when that connection fails.
func prefetchImages(ctx context.Context, e *Engine, report func(image string, err error)) {
	// No event tells that somebody has pruned an image.
	const recheck = 10 * time.Minute
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// An event about a node may mean that this engine has become a manager.
	changes := client.Filters{}.Add("type", string(events.ServiceEventType), string(events.NodeEventType))
	stream := e.Events(ctx, client.EventsListOptions{Filters: changes})
	retry := backoff.New(5*time.Second, recheck)
	for {
		next := recheck
		if pullMissing(ctx, e, report) {
			retry.Reset()
		} else {
			next = retry.Next()
		}
		select {
		case <-stream.Messages:
		case <-time.After(next):
		case <-stream.Err:
			return
		}
	}
}

// pullMissing pulls the images that PrefetchImages is to keep. It reports whether the engine has all of them now.
func pullMissing(ctx context.Context, e *Engine, report func(image string, err error)) bool {
	services, err := e.Services(ctx, nil)
	complete := err == nil
	for _, s := range services {
		if s.Replicas() == 0 || len(s.Copies()) == 0 {
			continue
		}
		name := s.Spec.TaskTemplate.ContainerSpec.Image
		artifact := &plugin.Artifact{Description: name, Image: &plugin.Image{Name: name, Pushed: true}}
		if _, err := e.Images.Provide(ctx, artifact, io.Discard); err != nil && ctx.Err() == nil {
			report(name, err)
			complete = false
		}
	}
	return complete
}
