package docker

import (
	"net"
	"strings"
	"testing"

	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// runIn runs a script in the container of a deployment, as soon as there is one.
func (b *fixture) runIn(d plugin.Deployment, script string) string {
	b.Helper()
	b.await(d, 1, "that run", func(s plugin.InstanceStatus) bool { return s.State == plugin.InstanceReady })
	return dockerd.Docker(b, "exec", b.containers(d.ID)[0].ID, "sh", "-c", script)
}

// deployIsolated deploys an app in an internal segment, and checks that it reaches the servers although it has no route
// out of the segment.
func (b *fixture) deployIsolated(image *plugin.Artifact, set body[Body]) plugin.Deployment {
	b.Helper()
	server, err := net.Listen("tcp", net.JoinHostPort(dockerd.Addr(b), "0"))
	must.NoError(b, err)
	defer server.Close()
	called := make(chan struct{})
	go func() {
		if conn, err := server.Accept(); err == nil {
			conn.Close()
			close(called)
		}
	}()
	req := b.request(image, func(body *Body) {
		body.Container = &Tuning{InternalSegments: []string{"back"}, DNSSearch: []string{"example.test"}}
		set(body)
	})
	req.Entrypoint.ServerAddrs = []string{server.Addr().String()}
	req.Entrypoint.ServerCA = "sha256:" + strings.Repeat("0", 64)
	d, _ := b.deploy(req)
	wait.For(b.T, timeout, "the entrypoint to reach the server", func() bool {
		select {
		case <-called:
			return true
		default:
			return false
		}
	})
	// Old engines give the container a default route into the segment itself, and stop its packets with the firewall.
	const script = `ls /sys/class/net | grep -c eth; ls /.waypoint-relay; grep ^search /etc/resolv.conf`
	if got, want := b.runIn(d, script), "1\n"+server.Addr().String()+"\nsearch example.test"; got != want {
		b.Errorf("the container has %q, want %q", got, want)
	}
	filter := "--filter=label=waypoint.project=" + b.app.Project
	if got := dockerd.Docker(b, "network", "ls", filter, "--format={{.Internal}}"); got != "true" {
		b.Errorf("whether the project's networks are internal: %q", got)
	}
	return d
}

func TestAnAppCanUseTheNetworkOfAnIsolatedApp(t *testing.T) {
	b := newFixture(t)
	image := b.build(forever, nil)
	inNetworkOfWeb := func(body *Body) { body.Machine = &Access{NetworkOf: "web"} }
	early := b.request(image, inNetworkOfWeb)
	early.App.Name = "client"
	if _, err := (Platform{}).Plan(t.Context(), early); err == nil || !strings.Contains(err.Error(), "deploy it first") {
		t.Errorf("without the other app: %v", err)
	}

	owner := b.deployIsolated(image, func(body *Body) {
		body.Machine = &Access{Devices: []string{"/dev/null:/dev/gadget"}}
	})
	b.app.Name = "client"
	client, _ := b.deploy(b.request(image, inNetworkOfWeb))
	const namespace = "readlink /proc/self/ns/net"
	if got, want := b.runIn(client, namespace), b.runIn(owner, "test -c /dev/gadget && "+namespace); got != want {
		t.Errorf("the client is in %s, and the other app in %s", got, want)
	}
}
