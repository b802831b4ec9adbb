package compose_test

import (
	"reflect"
	"slices"
	"testing"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
)

func TestInternalNetworksIsolateTheirServices(t *testing.T) {
	const text = `
services:
  web: { image: x, networks: [outer, inner], dns: [192.0.2.53, $UNSET], dns_search: example.test }
  db: { image: x, networks: [inner] }
  batch: { image: x, network_mode: none }
networks:
  outer:
  inner: { internal: true }
`
	bothWays(t, files{"compose.yaml": text}, nil, func(t *testing.T, project *projectfile.Project) {
		for app, want := range map[string][2][]string{
			"web":   {{"outer"}, {"inner"}},
			"db":    {nil, {"inner"}},
			"batch": {nil, {"only-batch"}},
		} {
			got := deployed(t, project, app).Container
			if !slices.Equal(got.Segments, want[0]) || !slices.Equal(got.InternalSegments, want[1]) {
				t.Errorf("%s has the segments %q and %q, want %q", app, got.Segments, got.InternalSegments, want)
			}
		}
		web := deployed(t, project, "web").Container
		if !slices.Equal(web.DNS, []string{"192.0.2.53"}) || !slices.Equal(web.DNSSearch, []string{"example.test"}) {
			t.Errorf("web has the name servers %q and searches %q", web.DNS, web.DNSSearch)
		}
	})
}

func TestSettingsOfTheMachineAreTranslated(t *testing.T) {
	const text = `
services:
  vpn: { image: x, devices: [/dev/net/tun, "/dev/a:/dev/b:r"], security_opt: ["apparmor:unconfined"] }
  client: { image: x, network_mode: "service:vpn", container_name: client }
  monitor: { image: x, network_mode: host, pid: host, ipc: host, privileged: true }
  model:
    image: x
    deploy: { resources: { reservations: { devices: [{ driver: nvidia, count: 2, capabilities: [gpu] }] } } }
  browser:
    image: x
    security_opt: ["seccomp:unconfined"]
    deploy:
      placement:
        constraints: [node.labels.disk==ssd, node.hostname != b, node.role == manager, node.platform.os == linux]
`
	bothWays(t, files{"compose.yaml": text}, nil, func(t *testing.T, project *projectfile.Project) {
		for app, want := range map[string]*docker.Access{
			"vpn": {
				Standalone:  true,
				Devices:     []string{"/dev/net/tun", "/dev/a:/dev/b:r"},
				SecurityOpt: []string{"apparmor:unconfined"},
			},
			"client":  {NetworkOf: "vpn"},
			"monitor": {HostNetwork: true, HostPID: true, HostIPC: true, Privileged: true},
			"model":   {GPUs: []string{"0", "1"}},
			"browser": nil, // It ran as a service with release 0.2, and must stay one.
		} {
			if got := deployed(t, project, app).Machine; !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %+v, want %+v", app, got, want)
			}
		}
		want := []string{"disk == ssd", "name != b", "role == manager"}
		if got := deployed(t, project, "browser").Placement; !slices.Equal(got, want) {
			t.Errorf("the placement is %q, want %q", got, want)
		}
	})
}

func TestReservationsOfMemoryBecomeDemands(t *testing.T) {
	const text = `
services:
  short: { image: x, mem_reservation: 300m }
  long: { image: x, deploy: { resources: { reservations: { memory: 2G } } } }
  limited: { image: x, mem_limit: 1g }
`
	bothWays(t, files{"compose.yaml": text}, nil, func(t *testing.T, project *projectfile.Project) {
		for app, want := range map[string]uint64{"short": 300 << 20, "long": 2 << 30, "limited": 0} {
			if got := deployed(t, project, app).Demands(plugin.App{}).Memory; got != want {
				t.Errorf("%s reserves %d bytes, want %d", app, got, want)
			}
		}
	})
}
