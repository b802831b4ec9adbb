package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/serverlist"
)

// The variables of a container name the servers of its deployment's day, and changing them would restart it. So each
// machine of a swarm has a volume in which its runner lists today's servers. It is a plain volume, which the engine
// makes when a container needs it, so no container waits for a runner.
const (
	serversVolume = "waypoint-servers"
	serversTarget = "/.waypoint-servers"
	serversFile   = "addrs"
	serversWriter = "waypoint-servers-writer" // the container through which the file is written, and its image
	// ServersVariable tells the entrypoint where the file of ServersMount is.
	ServersVariable = "WAYPOINT_ENTRYPOINT_SERVERS_FILE=" + serversTarget + "/" + serversFile

	addrsPrefix = "WAYPOINT_SERVER_ADDR="
)

// ServersMount returns the mount of the volume with the list of servers.
func ServersMount() mount.Mount { return ReadOnly(VolumeAt(serversVolume, serversTarget, nil)) }

// PublishServers keeps the newest of the lists in the volume of ServersMount. It passes failures to report and tries
// again. It returns when ctx ends.
func PublishServers(ctx context.Context, lists <-chan []string, report func(error)) {
	p := &serversPublisher{lists: lists}
	pause := backoff.New(200*time.Millisecond, 2*time.Second)
	for {
		err := p.run(ctx)
		if pause.Wait(ctx) != nil {
			return
		}
		report(err)
	}
}

type serversPublisher struct {
	lists <-chan []string
	addrs []string // the newest list
}

// run is PublishServers for one connection. It returns the first failure.
func (p *serversPublisher) run(ctx context.Context) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	creations := client.Filters{}.
		Add("type", string(events.ContainerEventType), string(events.VolumeEventType)).
		Add("event", string(events.ActionCreate), string(events.ActionDestroy))
	stream := e.Events(ctx, client.EventsListOptions{Filters: creations})
	isWritten := false
	for {
		if !isWritten && len(p.addrs) > 0 {
			isWritten, err = writeServers(ctx, e, p.addrs)
			if err != nil {
				return err
			}
		}
		select {
		case p.addrs = <-p.lists:
			isWritten = false
		case event := <-stream.Messages:
			if event.Action == events.ActionDestroy && event.Actor.ID == serversVolume {
				isWritten = false
			}
		case err := <-stream.Err:
			return errs.New(errs.Unavailable, "follow the events of the Docker engine: %w", err)
		}
	}
}

// writeServers writes the list to the volume. It returns false if no container has the volume. Files can be copied only
// through a container, which never starts. It has an image of its own, so that an app's image can be removed meanwhile.
func writeServers(ctx context.Context, e *Engine, addrs []string) (isWritten bool, err error) {
	withVolume := client.Filters{}.Add("volume", serversVolume)
	readers, err := e.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: withVolume})
	if err != nil {
		return false, errs.New(errs.Unavailable, "list the containers with volume %s: %w", serversVolume, err)
	}
	if len(readers.Items) == 0 {
		return false, nil
	}
	_ = removeServersWriter(ctx, e) // It exists only if an earlier call was interrupted.
	list := File{Name: serversFile, Mode: 0o644, Content: serverlist.Format(addrs)}
	if err := list.Import(ctx, e, serversWriter); err != nil {
		return false, errs.New(errs.Unavailable, "make image %s: %w", serversWriter, err)
	}
	writable := ServersMount()
	writable.ReadOnly = false
	writer, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name:       serversWriter,
		Config:     &container.Config{Image: serversWriter, Entrypoint: []string{"never-started"}},
		HostConfig: &container.HostConfig{Mounts: []mount.Mount{writable}},
	})
	if err != nil {
		return false, errs.New(errs.Unavailable, "create container %s: %w", serversWriter, err)
	}
	copyErr := list.copyTo(ctx, e, writer.ID, serversTarget)
	if err := errors.Join(copyErr, removeServersWriter(ctx, e)); err != nil {
		return false, errs.New(errs.Unavailable, "write to volume %s: %w", serversVolume, err)
	}
	return true, nil
}

func removeServersWriter(ctx context.Context, e *Engine) error {
	_, containerErr := e.ContainerRemove(ctx, serversWriter, client.ContainerRemoveOptions{})
	_, imageErr := e.ImageRemove(ctx, serversWriter, client.ImageRemoveOptions{})
	return errors.Join(containerErr, imageErr)
}

// FixedServers returns the only servers that new instances of a service from before release 0.4 know. It returns nil for
// a service with ServersMount, and for one without the entrypoint.
func FixedServers(spec *swarm.ServiceSpec) []string {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || slices.Contains(c.Env, ServersVariable) {
		return nil
	}
	i := slices.IndexFunc(c.Env, namesServers)
	if i < 0 {
		return nil
	}
	return strings.Split(strings.TrimPrefix(c.Env[i], addrsPrefix), ",")
}

func namesServers(variable string) bool { return strings.HasPrefix(variable, addrsPrefix) }

// HasRelay reports whether the instances of a service reach the servers through a relay.
func HasRelay(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, isRelayMount)
}

// SetFixedServers changes the result of FixedServers. The swarm then restarts all instances at once.
func SetFixedServers(spec *swarm.ServiceSpec, addrs []string) {
	env := spec.TaskTemplate.ContainerSpec.Env
	for i, variable := range env {
		if namesServers(variable) {
			env[i] = addrsPrefix + strings.Join(addrs, ",")
		}
	}
	spec.UpdateConfig = updateAllAtOnce()
}
