package docker

import (
	"net/netip"
	"reflect"
	"testing"

	"waypoint/machine/deadconn"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestOnlyContainersInTheSwarmsNetworksAreFound(t *testing.T) {
	overlays := &Overlays{Engine: needEngine(t)}
	dockerd.Docker(t, "swarm", "init", "--advertise-addr=127.0.0.1")
	t.Cleanup(func() { dockerd.Docker(t, "swarm", "leave", "--force") })
	dockerd.Docker(t, "network", "create", "--driver=overlay", "--attachable", "--subnet=192.0.2.0/24", "shop")
	for name, network := range map[string]string{"web": "shop", "local": "bridge", "tool": "host"} {
		dockerd.Docker(t, "run", "--detach", "--name="+name, "--network="+network, "busybox", "sleep", "600")
		t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", name) })
	}
	want := []deadconn.Namespace{{
		Name:    "web",
		Path:    dockerd.Docker(t, "inspect", "--format={{.NetworkSettings.SandboxKey}}", "web"),
		Subnets: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	}}
	found, err := overlays.Namespaces(t.Context())
	must.NoError(t, err)
	if !reflect.DeepEqual(found, want) {
		t.Errorf("found %v, want %v", found, want)
	}

	engine := overlays.Engine
	overlays.Engine.Host = "unix://" + t.TempDir() + "/none"
	if found, err := overlays.Namespaces(t.Context()); err == nil || !reflect.DeepEqual(found, want) {
		t.Errorf("without an answer of the engine, found %v: %v", found, err)
	}

	overlays.Engine = engine
	dockerd.Docker(t, "stop", "-t", "0", "web")
	if found, err := overlays.Namespaces(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("after the container's end, found %v: %v", found, err)
	}
}
