package docker

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/internal/confined"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func testPreparedService(b *fixture) {
	req := b.request(b.build(forever+" # prepared", nil), nil)
	plan, err := Platform{}.Plan(b.Context(), req)
	must.NoError(b, err)
	ahead := *req
	ahead.ID, ahead.Data = ids.New(), plan.Data
	req.Prepared, err = Platform{}.Prepare(b.Context(), &ahead)
	must.NoError(b, err)
	name, err := engine.ImageName(req.Prepared)
	must.NoError(b, err)
	dockerd.Docker(b.T, "image", "inspect", name)
	b.checkNoPullIsLeft()

	d, _ := b.deploy(req)
	recipe, err := Platform{}.Record(b.Context(), &d, req)
	must.NoError(b, err)
	if !strings.HasSuffix(recipe.Image, req.Prepared.Image.Digest) {
		b.Errorf("the service runs %s, and the machines have pulled %s", recipe.Image, name)
	}
}

func testNetworkOutlastsTheOldVersion(b *fixture, image *plugin.Artifact) {
	volume := volumeOf(b)
	b.Cleanup(func() { dockerd.Docker(b.T, "volume", "rm", volume) }) // It outlives the deployments.
	withVolume := func(body *Body) { body.Volumes = []string{volume + ":/data"} }
	first := b.request(image, withVolume)
	older, _ := b.deploy(first)
	b.awaitRunning(older, 1)

	watch, cancel := context.WithTimeout(b.Context(), wait.Scaled(2*timeout))
	defer cancel()
	filters := client.Filters{}.Add("type", "container", "network").Add("event", "die", "destroy")
	since := time.Now().Format(time.RFC3339Nano)
	stream := b.engine().Events(watch, client.EventsListOptions{Since: since, Filters: filters})
	second := b.request(image, withVolume)
	newer, _ := b.deploy(second)
	b.checkNoPullIsLeft()

	holder := "waypoint-pull-" + strings.ToLower(second.ID)
	var seen []string
	for !slices.Contains(seen, holder) {
		select {
		case err := <-stream.Err:
			b.Fatalf("wait for the end of %s, after %q: %v", holder, seen, err)
		case event := <-stream.Messages:
			attributes := event.Actor.Attributes
			if event.Type == events.NetworkEventType && attributes["name"] == engine.OverlayName(b.app) {
				b.Fatalf("Docker has removed the network after the end of %q", seen)
			}
			service := attributes["com.docker.swarm.service.name"]
			if event.Action == events.ActionDie && (service == holder || attributes[engine.LabelDeployment] == older.ID) {
				seen = append(seen, service)
			}
		}
	}
	if want := []string{engine.SwarmName(containerName(first)), holder}; !slices.Equal(seen, want) {
		b.Errorf("the tasks of %q have ended, want %q", seen, want)
	}
	b.awaitRunning(newer, 1)
	b.destroy(newer)
	b.destroy(older)
	b.gone()
}

func (b *fixture) checkNoPullIsLeft() {
	b.Helper()
	if left := dockerd.Docker(b.T, "service", "ls", "--quiet", "--filter=label="+labelPull); strings.TrimSpace(left) != "" {
		b.Errorf("the service %s is left", left)
	}
}

func TestAHoldingTaskIsConfinedLikeItsApp(t *testing.T) {
	limits := &swarm.Limit{MemoryBytes: 64 << 20}
	task := holdingTask(plugin.App{Offline: true}, swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{
			Args:   []string{"/entrypoint", "serve"},
			User:   "33",
			Env:    []string{"PASSWORD=secret"},
			Mounts: []mount.Mount{{Source: "data", Target: "/data"}},
		},
		Resources: &swarm.ResourceRequirements{Limits: limits},
		Networks:  []swarm.NetworkAttachmentConfig{{Target: "shop", Aliases: []string{"web"}}},
	})
	c := task.ContainerSpec
	if c.Labels[confined.Label] != confined.Offline || c.User != "33" || task.Resources.Limits != limits {
		t.Errorf("the task has the labels %v, the user %q and the limits %v", c.Labels, c.User, task.Resources.Limits)
	}
	if len(c.Env)+len(c.Mounts)+len(task.Networks[0].Aliases) > 0 {
		t.Errorf("the task has the variables %q, the mounts %v and the networks %v", c.Env, c.Mounts, task.Networks)
	}
}
