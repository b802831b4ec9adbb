package docker

import (
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
	"waypoint/runner/swarm"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestAProxyThatDoesNotRunIsReported(t *testing.T) {
	dockerd.Need(t)
	t.Cleanup(func() { dockerd.Docker(t, "swarm", "leave", "--force") })
	must.NoError(t, swarm.Docker{}.Init(t.Context(), dockerd.Addr(t)))
	var output strings.Builder
	d := &containers.Database{App: plugin.App{Project: "proxies", Name: "db", Workspace: "default"}, ID: ids.New(), Swarm: true, Output: &output}

	// The image has no entrypoint, so it runs the proxy's script, and no HAProxy.
	_, err := d.StartProxy(t.Context(), "busybox", "global", "1")
	must.NoError(t, err)
	err = d.AwaitProxies(t.Context())
	if !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "docker service ps") || !strings.Contains(output.String(), "haproxy") {
		t.Errorf("got %v, after:\n%s", err, &output)
	}
	must.NoError(t, d.Remove(t.Context()))
}
