package docker

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestPowersOverTheMachineNeedAllowances(t *testing.T) {
	app := plugin.App{Dir: t.TempDir()}
	must.NoError(t, os.Symlink("/run", filepath.Join(app.Dir, "link")))
	check := func(body *Body, want string) {
		t.Helper()
		if got := strings.Join(body.Demands(app).Allowances(), " "); got != want {
			t.Errorf("%q, %+v and %+v need %q, want %q", body.Binds, body.Container, body.Machine, got, want)
		}
	}
	for _, source := range []string{
		"/var/run/docker.sock", "//var/run//docker.sock", "/run", "/var/run/", "/", "/etc/..", "/run/containerd",
		"/run/user/1000", "/srv/other/podman.sock", "./link",
	} {
		check(&Body{Binds: []string{source + ":/x:ro"}}, "docker-socket")
	}
	check(&Body{Binds: []string{"/run/dbus:/a", "/runner:/b", "./data:/c", "/etc/localtime:/d"}}, "")
	check(&Body{Container: &Tuning{CapAdd: []string{"net_admin", "CAP_CHOWN"}}}, "")
	check(&Body{Container: &Tuning{CapAdd: []string{"ALL", "cap_sys_admin"}}}, "capabilities capabilities")
	check(&Body{Machine: &Access{Standalone: true, NetworkOf: "vpn"}}, "")
	check(&Body{Machine: &Access{SecurityOpt: []string{"seccomp=unconfined"}}}, "capabilities")
	check(&Body{Machine: &Access{Devices: []string{"/dev/kvm"}, GPUs: []string{"all"}}}, "devices devices")
	check(&Body{Machine: &Access{HostNetwork: true, HostPID: true}}, "host-network privileged")
	check(&Body{Machine: &Access{Privileged: true, HostIPC: true}}, "privileged privileged")
}

func TestContradictorySettingsAreRefused(t *testing.T) {
	for want, body := range map[string]*Body{
		"placement":            {Placement: []string{"disk = ssd"}},
		"an IP address":        {Container: &Tuning{DNS: []string{"dns.example.com"}}},
		"devices":              {Machine: &Access{Devices: []string{"/dev/a:/dev/b:x"}}},
		"names the app itself": {Machine: &Access{NetworkOf: "web"}},
		"set them there":       {Machine: &Access{NetworkOf: "vpn"}, Container: &Tuning{InternalSegments: []string{"a"}}},
		"excludes networks":    {Machine: &Access{HostNetwork: true}, Networks: []string{"a"}},
		"only one instance":    {Machine: &Access{HostNetwork: true}, Replicas: new(2)},
	} {
		if err := body.complete(plugin.App{Name: "web"}, 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestPlacementChoosesTheMachineOfNewStorage(t *testing.T) {
	l := &locator{Inventory: &engine.Inventory{Settings: &system.Info{Name: "a", Swarm: swarm.Info{NodeID: "a"}}}}
	for _, name := range []string{"a", "b", "c"} {
		n := swarm.Node{ID: name, Description: swarm.NodeDescription{Hostname: name}}
		n.Spec.Availability = swarm.NodeAvailabilityActive
		l.nodes = append(l.nodes, n)
	}
	l.nodes[1].Status.State = swarm.NodeStateDown
	l.req = &plugin.DeployRequest{Labels: func(context.Context) (map[string]map[string]string, error) {
		return map[string]map[string]string{"b": {"disk": "ssd"}, "c": {"disk": "ssd"}}, nil
	}}
	onSSD := []string{"disk == ssd"}
	for want, demands := range map[string]plugin.Demands{
		"no machine matches": {Placement: []string{"disk == nvme"}},
		"matches only b":     {Placement: []string{"name == b"}},
		"-remote -host=c":    {Placement: onSSD, Standalone: true},
	} {
		if err := l.place(t.Context(), demands); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
	must.NoError(t, l.place(t.Context(), plugin.Demands{Placement: onSSD}))
	node, err := l.chooseNode([]mount.Mount{{Type: mount.TypeVolume, Source: "shop_data"}}, nil, "")
	if err != nil || node.ID != "c" {
		t.Errorf("a new volume goes to %v: %v", node, err)
	}
	if err := l.checkPlaced(layout{node: &l.nodes[0]}); err == nil || !strings.Contains(err.Error(), "are on a") {
		t.Errorf("data on a machine that does not match: %v", err)
	}
}
