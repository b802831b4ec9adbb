//go:build compose

package compose

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMigrationRunsOnceForEachUp(t *testing.T) {
	compare(t, "migration", func(s *stack) {
		_, err := s.run([]string{"CODE=3"}, "up")
		s.observe("up fails with the migration", err != nil)
		s.up()
		s.awaitEvent("web", 1)
		s.up()
		// Waypoint replaces a service without data at each "up", even if it has not changed. The guide says so.
		s.observe("first events", s.events()[:3])
		s.observe("migrations", s.count("migrated-0"))
		s.await("page", s.page)
	}, "up fails with the migration: true", "first events: [migrated-3 migrated-0 web]", "migrations: 2",
		"page: 0")
}

func TestSeedIsNotRepeated(t *testing.T) {
	compare(t, "seed", func(s *stack) {
		s.up()
		s.awaitEvent("seeded", 1)
		s.awaitEvent("round", 2)
		s.observe("seeds", s.count("seeded"))
	}, "seeds: 1")
}

func TestImageKeepsItsPortsAndItsHealthCheck(t *testing.T) {
	dockerd.Need(t)
	const start = `echo front >/tmp/index.html; httpd -p ${PORT:-3000} -h /etc; httpd -p 80 -h /tmp
		sleep 4; wget -qO- $REPORT/did/warm; sleep 600`
	base := dockerd.Unpublished(t, "busybox")
	const image = "127.0.0.1:0/front"
	dockerd.Docker(t, "run", "--name=front", base, "sh", "-c", `echo "$0" >/start`, start)
	dockerd.Docker(t, "commit", "--change=CMD sh /start",
		"--change=HEALTHCHECK --interval=1s --retries=60 CMD wget -qO- $REPORT/after/warm", "front", image)
	dockerd.Docker(t, "rm", "front")
	compare(t, "front", func(s *stack) {
		s.up("IMAGE=" + image)
		s.awaitEvent("client", 1)
		s.observe("events", s.events())
		s.await("page", s.page)
		s.exec("PORT", "web", "echo ${PORT-unset}")
	}, "events: [warm client]", "page: front", "PORT: unset")
}

func TestIndependentServicesStartTogether(t *testing.T) {
	compare(t, "together", func(s *stack) {
		s.up()
		s.awaitEvent("last", 1)
		s.observe("third", slices.Index(s.events(), "last") == 2)
	}, "third: true")
}

func TestHealthCheckReachesItsOwnInstance(t *testing.T) {
	compare(t, "own-name", func(s *stack) {
		s.up("VERSION=1")
		s.awaitEvent("1-asked-1", 1)
		s.up("VERSION=2")
		s.awaitEvent("2-asked-2", 1)
		s.observe("answers", slices.Compact(slices.Sorted(slices.Values(s.events()))))
	}, "answers: [1-asked-1 2-asked-2]")
}

func TestProxyFollowsItsBackend(t *testing.T) {
	compare(t, "proxy", func(s *stack) {
		for _, version := range []string{"1", "2"} {
			s.up("VERSION=" + version)
			s.await("page", func(ctx context.Context) (string, error) {
				page, err := s.page(ctx)
				if err == nil && strings.TrimSpace(page) != version {
					err = fmt.Errorf("the page is %q", page)
				}
				return page, err
			})
		}
	}, "page: 1", "page: 2")
}

func TestVariablesAndFiles(t *testing.T) {
	compare(t, "settings", func(s *stack) {
		s.up("PASSED=from the shell")
		s.exec("variables", "app", "cat /tmp/variables")
		s.exec("config", "app", "echo $(id -u) $(cat /etc/app/app.conf)")
		s.exec("search", "app", "grep ^search /etc/resolv.conf")
		s.exec("volume", "reader", "cat /data/note")
	}, "variables: from the shell, unset, $literal", "config: 1000 mode=from the shell", "search: search corp.test",
		"volume: written")
}

// startOutside starts a server behind the engine's machine, in a network namespace of its own: it stands for the
// internet. The server has the address 198.51.100.2, and answers HTTP and DNS.
func startOutside(t *testing.T) {
	_, err := dockerd.Dir() // This fails unless the test has a network of its own.
	must.NoError(t, err)
	dockerd.Need(t)
	dockerd.Docker(t, "run", "--detach", "--name=outside", "--network=none", "--volume="+self(t)+":/self:ro",
		"busybox", "sh", "-c", "cd /tmp; echo outside >index.html; httpd; exec /self "+dnsCommand)
	t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", "outside") })
	pid := dockerd.Docker(t, "inspect", "--format={{.State.Pid}}", "outside")
	out, err := exec.Command("sh", "-ec", `
		ip link add outside type veth peer name eth0 netns "$0"
		ip address add 198.51.100.1/24 dev outside
		ip link set outside up
		nsenter --target "$0" --net sh -ec 'ip address add 198.51.100.2/24 dev eth0; ip link set eth0 up'`,
		pid).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestNetworks(t *testing.T) {
	startOutside(t)
	fetch := func(host string) string { return "timeout 3 wget -qO- http://" + host + "/ 2>/dev/null" }
	compare(t, "networks", func(s *stack) {
		s.up()
		s.exec("web reaches", "web", fetch("198.51.100.2"))
		s.exec("web reaches", "web", fetch("store"))
		s.exec("store reaches", "store", fetch("web"))
		s.exec("store reaches outside", "store", fetch("198.51.100.2")+" || echo no")
		s.exec("other reaches store", "other", fetch("store")+" || echo no")
		s.exec("sidecar finds at localhost", "sidecar", fetch("127.0.0.1"))
		s.exec("sidecar reaches", "sidecar", fetch("store"))
		s.exec("other resolves", "other", "nslookup -type=a known.test | grep -o 192.0.2.7")
	}, "web reaches: outside", "web reaches: store", "store reaches: web", "store reaches outside: no",
		"other reaches store: no", "sidecar finds at localhost: web", "sidecar reaches: store", "other resolves: 192.0.2.7")
}

// No service is privileged here: such a container cannot start on a machine that lacks any capability itself.
func TestPowersOverTheMachine(t *testing.T) {
	const renames = "hostname new 2>/dev/null && echo yes || echo no"
	compare(t, "powers", func(s *stack) {
		s.admin(s.T, "project", "apply", "stack")
		s.admin(s.T, "project", "allow", "capabilities", "devices")
		s.up()
		s.exec("admin sets its hostname", "admin", renames)
		s.exec("other sets its hostname", "other", renames)
		s.exec("device", "other", "head -c 3 /dev/extra | wc -c")
		s.exec("group", "other", "cat /tmp/groups")
	}, "admin sets its hostname: yes", "other sets its hostname: no", "device: 3", "group: 44")
}

func TestInitOfTheImageIsTheFirstProcess(t *testing.T) {
	dockerd.Need(t)
	dockerd.Docker(t, "run", "--name=draft", "busybox", "sh", "-c", `echo up >/tmp/index.html
		printf '::once:echo init has started\n::respawn:httpd -f -h /tmp\n' >/etc/inittab`)
	dockerd.Docker(t, "commit", `--change=CMD ["/bin/init"]`, "draft", "with-init")
	dockerd.Docker(t, "rm", "draft")
	dockerd.Unpublished(t, "with-init")
	compare(t, "init", func(s *stack) {
		s.up()
		s.await("page", s.page)
		s.exec("first process", "web", "cat /proc/1/comm")
		s.await("log", func(context.Context) (string, error) {
			const line = "init has started"
			out, err := s.run(nil, "logs", "web")
			if err == nil && !strings.Contains(out, line) {
				err = fmt.Errorf("the log is %q", out)
			}
			return line, err
		})
	}, "page: up", "first process: init", "log: init has started")
}

func TestPortsOfOtherProtocols(t *testing.T) {
	compare(t, "ports", func(s *stack) {
		s.admin(s.T, "port", "open", "2222", "5353/udp")
		s.up()
		s.await("tcp", func(ctx context.Context) (string, error) {
			conn, err := dial(ctx, "tcp", s.host()+":2222")
			if err != nil {
				return "", err
			}
			defer conn.Close()
			greeting := make([]byte, len("SSH-2.0-test"))
			_, err = io.ReadFull(conn, greeting)
			return string(greeting), err
		})
		s.await("udp", func(ctx context.Context) (string, error) {
			toPort := func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dial(ctx, "udp", "127.0.0.1:5353") // Both tools leave UDP to the engine.
			}
			addrs, err := (&net.Resolver{PreferGo: true, Dial: toPort}).LookupIP(ctx, "ip4", "known.test.")
			return fmt.Sprint(addrs), err
		})
		s.await("page", s.page)
	}, "tcp: SSH-2.0-test", "udp: [192.0.2.7]", "page: web")
}
