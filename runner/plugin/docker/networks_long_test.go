//go:build faults

package docker

import (
	"context"
	"strings"
	"testing"

	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestIsolatedServicesAndStandaloneAppsShareASwarm(t *testing.T) {
	b := newFixture(t)
	image := b.build(forever, nil)
	dockerd.Docker(t, "swarm", "init", "--advertise-addr=127.0.0.1")
	t.Cleanup(func() { dockerd.Docker(t, "swarm", "leave", "--force") })
	serveImages(t)
	web := b.deployIsolated(image, func(*Body) {})

	b.app.Name = "gadget"
	gadget, _ := b.deploy(b.request(image, func(body *Body) {
		body.Container = &Tuning{InternalSegments: []string{"back"}}
		body.Machine = &Access{Devices: []string{"/dev/null:/dev/gadget"}}
	}))
	b.runIn(gadget, "test -c /dev/gadget && ping -c 1 -W 10 web.")

	relays := func() int {
		return len(strings.Fields(dockerd.Docker(t, "ps", "--quiet", "--filter=name=web-v1-.*-relay")))
	}
	must.NoError(t, Platform{}.Suspend(t.Context(), &plugin.SuspendRequest{Deployment: web, Output: &b.output}))
	wait.For(t, timeout, "the relay to stop", func() bool { return relays() == 0 })
	must.NoError(t, Platform{}.Restore(t.Context(), &plugin.RestoreRequest{Deployment: web, Output: &b.output}))
	wait.For(t, timeout, "the relay to start", func() bool { return relays() == 1 })
	b.await(web, 1, "that run", func(s plugin.InstanceStatus) bool { return s.State == plugin.InstanceReady })
	b.destroy(web)
	wait.For(t, timeout, "the relay's volume to go", func() bool {
		must.NoError(t, engine.PruneRelays(t.Context()))
		return dockerd.Docker(t, "volume", "ls", "--quiet", "--filter=label="+engine.LabelRelay+"="+web.ID) == ""
	})

	b.app.Name = "placed"
	placed := b.request(image, func(body *Body) { body.Placement = []string{"disk == SSD", "zone != east"} })
	host := strings.ToLower(b.engine().MachineName(t.Context()))
	placed.Labels = func(context.Context) (map[string]map[string]string, error) {
		return map[string]map[string]string{host: {"disk": "ssd"}}, nil
	}
	d, _ := b.deploy(placed)
	b.runIn(d, "true")
}
