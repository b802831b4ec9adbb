package guard

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/internal/confined"
	"waypoint/internal/wait"
	"waypoint/machine/docker"
	"waypoint/machine/firewall"
	"waypoint/test/dockerd"
	"waypoint/test/must"
	"waypoint/test/netns"
)

const (
	patience = time.Minute
	label    = confined.Label + "=" + confined.Container

	// A namespace of the test has a link-local stand-in, another machine at .2 and a stranger at .3. This machine is .1.
	open   = "192.0.2.3:80 192.0.2.1:9701 192.0.2.2:9701 169.254.77.7:53"
	closed = "169.254.77.7:80 169.254.77.7:9701 192.0.2.1:80 192.0.2.2:80 172.17.0.1:80 192.0.2.1:8080"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// probe returns a script that fails unless the first addresses answer, and the second ones do not.
func probe(open, closed string) string {
	return fmt.Sprintf(`for a in %s; do (! timeout 2 wget -qO- $a/etc/passwd || echo $a >>/reached) & done; wait; `+
		`! cat /reached 2>/dev/null && for a in %s; do timeout 50 wget -O- $a/etc/passwd || exit; done`, closed, open)
}

// setUp makes the test's network, which leads nowhere, and the rules.
func setUp(t *testing.T) {
	if _, err := dockerd.Dir(); err != nil {
		t.Skip(err)
	}
	dockerd.Need(t)
	others := netns.New(t)
	plug := `ip link add lan up type veth peer name eth0 netns "$0"
		ip address add 192.0.2.1/24 dev lan; ip route add 169.254.77.7 dev lan`
	must.NoError(t, exec.Command("sh", "-ec", plug, others.Path()).Run())
	t.Cleanup(func() {
		must.NoError(t, exec.Command("ip", "link", "delete", "lan").Run())
		// The engine is that of this package alone.
		for id := range strings.FieldsSeq(dockerd.Docker(t, "ps", "--all", "--quiet")) {
			dockerd.Docker(t, "rm", "--force", id)
		}
		dockerd.Docker(t, "network", "prune", "--force")
	})
	others.Sh("ip link set eth0 up; for a in 192.0.2.2/24 192.0.2.3/24 169.254.77.7; do ip address add $a dev eth0; done")
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	t.Cleanup(func() { server.Close() })
	for _, port := range []string{":53", ":80", ":9701"} {
		serve := func() error {
			listener, err := net.Listen("tcp4", port)
			if err == nil {
				go server.Serve(listener)
			}
			return err
		}
		must.NoError(t, serve())
		must.NoError(t, others.Do(serve))
	}
	dockerd.Docker(t, "run", "--detach", "--publish=8080:80", "busybox", "httpd", "-f")
	c := &firewall.Confinement{Machines: []netip.Addr{netip.MustParseAddr("192.0.2.2")}, ServerPorts: []uint16{9701}}
	must.NoError(t, new(firewall.Table).Apply(t.Context(), c))
	must.NoError(t, new(firewall.Table).Apply(t.Context(), firewall.Rules{Confinement: c}))
}

func startGuard(t *testing.T) *Guard {
	g := &Guard{Engine: docker.Engine{Host: os.Getenv("DOCKER_HOST")}, BuildsFile: filepath.Join(t.TempDir(), "builds")}
	var running sync.WaitGroup
	running.Go(func() { _ = g.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return g
}

func build(ctx context.Context, step string) error {
	cmd := exec.CommandContext(ctx, "docker", "build", "--no-cache", "-")
	cmd.Env = append(os.Environ(), "DOCKER_BUILDKIT=1")
	cmd.Stdin = strings.NewReader("FROM busybox\n" + step)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, output)
	}
	return nil
}

func TestOnlyConfinedContainersAndBuildsAreKeptFromTheMachines(t *testing.T) {
	setUp(t)
	isConfined, isFree := probe(open, closed), probe(open+" "+closed, "")
	run := func(t *testing.T, script string, flags ...string) {
		dockerd.Docker(t, slices.Concat([]string{"run"}, flags, []string{"busybox", "sh", "-c", script})...)
	}
	t.Run("before the guard has seen them", func(t *testing.T) { run(t, isConfined, "--name=early", "--label="+label) })
	g := startGuard(t)
	t.Run("after a restart", func(t *testing.T) { dockerd.Docker(t, "start", "--attach", "early") })
	t.Run("in a common network", func(t *testing.T) {
		dockerd.Docker(t, "network", "create", "shop")
		run(t, isFree, "--network=shop")
		run(t, isConfined, "--network=shop", "--label="+label)
	})
	t.Run("builds", func(t *testing.T) {
		const download = "ADD http://169.254.77.7/file /"
		awaitBuilds := func(want string) {
			wait.For(t, patience, "the guard's file", func() bool {
				seen, err := os.ReadFile(g.BuildsFile)
				return err == nil && string(seen) == want
			})
		}
		id := dockerd.Docker(t, "run", "--detach", "--label="+confined.Label+"="+confined.Build, "busybox", "sleep", "999")
		awaitBuilds(id)
		must.NoError(t, build(t.Context(), "RUN "+isConfined))
		if build(t.Context(), download) == nil {
			t.Error("the engine downloads from a link-local address")
		}
		run(t, isFree)
		dockerd.Docker(t, "rm", "--force", id)
		awaitBuilds("")
		must.NoError(t, build(t.Context(), download+"\nRUN "+isFree))
	})
}

func TestOfflineContainersReachOnlyTheServersAndTheirNeighbors(t *testing.T) {
	setUp(t)
	const (
		inside  = "192.0.2.1:9701 192.0.2.2:9701 neighbor:80"
		outside = "192.0.2.3:80 192.0.2.3:53 192.0.2.3:9701 192.0.2.1:53 192.0.2.2:53 169.254.77.7:53 " + closed
		offline = "--label=" + confined.Label + "=" + confined.Offline
	)
	c := &firewall.Confinement{
		Machines: []netip.Addr{netip.MustParseAddr("192.0.2.2")}, ServerPorts: []uint16{80, 9701}, NewAreOffline: true,
	}
	must.NoError(t, new(firewall.Table).Apply(t.Context(), c))
	must.NoError(t, new(firewall.Table).Apply(t.Context(), firewall.Rules{Confinement: c}))
	dockerd.Docker(t, "network", "create", "copy")
	dockerd.Docker(t, "run", "--detach", "--name=neighbor", "--network=copy", offline, "busybox", "httpd", "-f")
	isOffline := func(t *testing.T) { dockerd.Docker(t, "exec", "neighbor", "sh", "-c", probe(inside, outside)) }
	t.Run("before the guard has seen them", func(t *testing.T) {
		dockerd.Docker(t, "run", "--network=copy", "--dns=127.0.0.1", offline, "busybox", "sh", "-c", probe(inside, outside))
	})
	startGuard(t)
	t.Run("other containers get out", func(t *testing.T) { dockerd.Docker(t, "run", "busybox", "sh", "-c", probe(outside, "")) })
	c.NewAreOffline = false
	must.NoError(t, new(firewall.Table).Apply(t.Context(), c))
	t.Run("by their own group", isOffline)
}
