package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestAPreviewReservesNoMemory(t *testing.T) {
	body := &Body{MemoryReservation: "1GB"}
	if got := body.Demands(plugin.App{}).Memory; got != 1<<30 {
		t.Errorf("an app reserves %d bytes", got)
	}
	if got := body.Demands(plugin.App{PreviewLimits: &plugin.Limits{}}).Memory; got != 0 {
		t.Errorf("a preview reserves %d bytes", got)
	}
}
