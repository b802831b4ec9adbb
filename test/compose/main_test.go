//go:build compose

package compose

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == dnsCommand {
		log.Fatal(serveDNS())
	}
	os.Exit(dockerd.MainParallel(m, func() int { return harness.Main(&binDir, m.Run) }))
}

// patience is how long a test waits for something that should happen at once.
const patience = time.Minute

// tool runs the Compose file of a project.
type tool interface {
	// command returns a call of the tool for "up", "down", "logs SERVICE" or "exec SERVICE SCRIPT".
	command(ctx context.Context, verb string, args ...string) *exec.Cmd
	// page returns the page of the service "web", which publishes port 8080.
	page(ctx context.Context) (string, error)
	// host returns the address on which the tool publishes TCP ports.
	host() string
	// admin runs a command with which an admin of Waypoint permits what Docker Compose does without asking.
	admin(t *testing.T, args ...string)
}

type dockerCompose struct{}

func (dockerCompose) command(ctx context.Context, verb string, args ...string) *exec.Cmd {
	switch verb {
	case "up":
		args = []string{"up", "--detach"}
	case "down":
		args = []string{"down", "--volumes", "--timeout=1"}
	case "logs":
		args = []string{"logs", args[0]}
	case "exec":
		args = []string{"exec", "--no-tty", args[0], "sh", "-c", args[1]}
	}
	cache := cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test")
	cmd := exec.CommandContext(ctx, filepath.Join(cache, "docker-compose/bin/docker-compose"), args...)
	cmd.Env = os.Environ()
	return cmd
}

func (dockerCompose) page(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:8080/", nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func (dockerCompose) host() string { return "127.0.0.1" }

func (dockerCompose) admin(*testing.T, ...string) {}

type waypoint struct{ cluster *harness.Cluster }

func (w waypoint) command(ctx context.Context, verb string, args ...string) *exec.Cmd {
	switch verb {
	case "up":
		args = []string{"up"}
	case "down":
		args = []string{"destroy", "-auto-approve"}
	case "logs":
		args = []string{"logs", "-app=" + args[0]}
	case "exec":
		args = []string{"exec", "-app=" + args[0], "--", "sh", "-c", args[1]}
	}
	return w.cluster.Command(ctx, args...)
}

func (w waypoint) page(ctx context.Context) (string, error) {
	return w.cluster.Nodes[0].Get(ctx, "web.localhost")
}

func (w waypoint) host() string {
	host, _, _ := strings.Cut(w.cluster.Nodes[0].Addr, ":")
	return host
}

func (w waypoint) admin(t *testing.T, args ...string) {
	t.Helper()
	_, err := w.cluster.Run(t.Context(), args...)
	must.NoError(t, err)
}

// stack is a Compose file in the hands of one tool.
type stack struct {
	*testing.T
	tool
	*recorder
	dir string
	// observed is what the scenario has seen so far.
	observed []string
}

// compare plays a scenario with the file testdata/NAME.yaml, first with Docker Compose and then with Waypoint. With
// both, the scenario must observe what is wanted.
func compare(t *testing.T, name string, scenario func(*stack), want ...string) {
	dockerd.Need(t)
	dockerd.Unpublished(t, "busybox")
	text, err := os.ReadFile(filepath.Join("testdata", name+".yaml"))
	must.NoError(t, err)
	play := func(t *testing.T, with tool, dir string) {
		must.NoError(t, os.Mkdir(dir, 0o755))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "compose.yaml"), text, 0o600))
		s := &stack{T: t, tool: with, recorder: startRecorder(t), dir: dir}
		defer func() {
			if out, err := s.run(nil, "down"); err != nil {
				t.Errorf("down: %v\n%s", err, out)
			}
		}()
		scenario(s)
		if !slices.Equal(s.observed, want) {
			t.Errorf("observed\n\t%s\nwant\n\t%s", strings.Join(s.observed, "\n\t"), strings.Join(want, "\n\t"))
		}
	}
	t.Run("docker-compose", func(t *testing.T) { play(t, dockerCompose{}, filepath.Join(t.TempDir(), "stack")) })
	t.Run("waypoint", func(t *testing.T) {
		c := harness.ForTest(t, binDir)
		must.NoError(t, c.Start(t.Context(), 1))
		c.WorkDir = filepath.Join(t.TempDir(), "stack")
		play(t, waypoint{c}, c.WorkDir)
	})
}

// run calls the tool with more variables in its environment. It returns the standard output, and the error has the rest.
func (s *stack) run(variables []string, verb string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.Context(), 3*patience)
	defer cancel()
	cmd := s.command(ctx, verb, args...)
	cmd.Dir = s.dir
	cmd.Env = slices.Concat(cmd.Env, []string{"REPORT=" + s.url, "SELF=" + self(s.T)}, variables)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", verb, err, out, &stderr)
	}
	return string(out), err
}

// up starts or updates the services, with variables such as "VERSION=2".
func (s *stack) up(variables ...string) {
	s.Helper()
	_, err := s.run(variables, "up")
	must.NoError(s, err)
}

func (s *stack) observe(what string, value any) {
	s.observed = append(s.observed, fmt.Sprintf("%s: %s", what, strings.TrimSpace(fmt.Sprint(value))))
}

// await observes the first result that ask returns without an error.
func (s *stack) await(what string, ask func(context.Context) (string, error)) {
	s.Helper()
	var result string
	must.NoError(s, harness.Until(s.Context(), patience, func() (err error) {
		result, err = ask(s.Context())
		return err
	}))
	s.observe(what, result)
}

// exec observes what a script prints in a service.
func (s *stack) exec(what, service, script string) {
	s.Helper()
	s.await(what, func(context.Context) (string, error) { return s.run(nil, "exec", service, script) })
}

// awaitEvent waits until a service has reported an event so many times.
func (s *stack) awaitEvent(event string, times int) {
	s.Helper()
	must.NoError(s, harness.Until(s.Context(), patience, func() error {
		if n := s.count(event); n < times {
			return fmt.Errorf("%q has happened %d of %d times: %v", event, n, times, s.events())
		}
		return nil
	}))
}

// dial connects to a published port.
func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(5 * time.Second))
}
