package machines_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/machines"
	"waypoint/test/must"
)

// host is the host name of the example's URL.
const host = "web.localhost"

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) {
	os.Exit(machines.Main(func() int { return harness.Main(&binDir, m.Run) }))
}

// TestAnyMachineDies switches off the machine that has built the image, and later that of the leader, during
// requests through the two others. Containers that are lost run elsewhere, and two machines can deploy.
func TestAnyMachineDies(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(10*time.Minute))
	t.Cleanup(cancel)
	s := start(t, ctx)
	s.Cluster.WorkDir = filepath.Join(s.Cluster.Dir, "docker")
	must.NoError(t, os.CopyFS(s.Cluster.WorkDir, os.DirFS("../../examples/docker")))
	run(t, ctx, s, "up")
	within(t, ctx, 30*time.Second, func() error { return containers(ctx, s, 1, 1, 1) })
	serves(t, ctx, s, "Hello from")

	builder := s.Cluster.Nodes[0]
	kill(t, ctx, s, builder)
	within(t, ctx, 90*time.Second, func() error { return containers(ctx, s, 1, 2) })
	change(t, s, "Hello", "Welcome")
	run(t, ctx, s, "up", "-remote")
	serves(t, ctx, s, "Welcome from")

	must.NoError(t, s.Boot(ctx, builder))
	leader, err := s.Cluster.Leader(ctx)
	must.NoError(t, err)
	kill(t, ctx, s, leader)
	change(t, s, "Welcome", "Goodbye")
	run(t, ctx, s, "up")
	serves(t, ctx, s, "Goodbye from")

	run(t, ctx, s, "restart") // which does not wait for what ran on that machine

	run(t, ctx, s, "destroy", "-auto-approve")
	within(t, ctx, 30*time.Second, func() error { return nothingLeft(ctx, s) })
	volumeStays(t, ctx, s)
	replaceAndRemove(t, ctx, s, leader)
}

// replaceAndRemove replaces a lost machine, whose engine was a manager of the swarm, by one at the same address. That is
// lost too, as a worker, and then both are removed.
func replaceAndRemove(t *testing.T, ctx context.Context, s *machines.Swarm, lost *harness.Node) {
	t.Helper()
	engines := func(want ...string) func() error {
		return func() error {
			got, err := s.Engines(ctx, lost)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("the engines of %s are %q, want %q", lost.Name, got, want)
			}
			return err
		}
	}
	must.NoError(t, s.Replace(lost))
	must.NoError(t, s.BootEngine(ctx, lost))
	within(t, ctx, time.Minute, engines("Down", "Ready"))
	must.NoError(t, s.Kill(lost))
	within(t, ctx, time.Minute, engines("Down", "Down"))
	run(t, ctx, s, "runner", "remove", lost.Name)
	if err := engines()(); err != nil {
		t.Error(err)
	}
}

// volumeStays deploys an app with a volume, and after it was destroyed again from a machine without the volume. One machine is
// off.
func volumeStays(t *testing.T, ctx context.Context, s *machines.Swarm) {
	t.Helper()
	change(t, s, "replicas = 3", `volumes = ["uploads:/data"]`)
	run(t, ctx, s, "up")
	var without *machines.Machine
	for _, m := range s.Machines {
		if m.Running() && !hasVolume(t, ctx, m) {
			without = m
		}
	}
	if without == nil {
		t.Fatal("both machines have the volume")
	}
	run(t, ctx, s, "destroy", "-auto-approve")
	run(t, ctx, s, "up", "-remote", "-host="+without.Name)
	if hasVolume(t, ctx, without) {
		t.Errorf("%s has a new, empty volume", without.Name)
	}
	run(t, ctx, s, "destroy", "-auto-approve")
}

func hasVolume(t *testing.T, ctx context.Context, m *machines.Machine) bool {
	t.Helper()
	list, err := m.Docker(ctx, "volume", "ls", "--quiet")
	must.NoError(t, err)
	return strings.Contains(list, "docker_uploads")
}

// start starts three machines, whose engines become a swarm without any other command.
func start(t *testing.T, ctx context.Context, set ...func(*machines.Swarm)) *machines.Swarm {
	t.Helper()
	s := startServers(t, ctx)
	for _, fn := range set {
		fn(s)
	}
	startRunners(t, ctx, s)
	return s
}

// startServers starts three machines with a server each. Their engines know nothing of each other.
func startServers(t *testing.T, ctx context.Context) *machines.Swarm {
	t.Helper()
	return startServersOf(t, ctx, binDir)
}

// startServersOf is startServers with the programs in a directory.
func startServersOf(t *testing.T, ctx context.Context, bin string) *machines.Swarm {
	t.Helper()
	s, err := machines.NewSwarm(ctx, harness.New(bin, t.TempDir()), 3)
	must.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.Logs(60))
		}
		ctx, cancel := context.WithTimeout(context.Background(), wait.Scaled(time.Minute))
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	must.NoError(t, s.Cluster.Start(ctx, len(s.Machines)))
	return s
}

func startRunners(t *testing.T, ctx context.Context, s *machines.Swarm) {
	t.Helper()
	for _, m := range s.Machines {
		must.NoError(t, s.StartRunner(ctx, m))
	}
	within(t, ctx, time.Minute, func() error { return s.Managers(ctx, len(s.Machines)) })
}

// kill switches off a node's machine during requests through the others, of which none may fail.
func kill(t *testing.T, ctx context.Context, s *machines.Swarm, lost *harness.Node) {
	t.Helper()
	var others []*harness.Node
	for _, n := range s.Cluster.Nodes {
		if n != lost {
			others = append(others, n)
		}
	}
	visitors := harness.Visit(ctx, host, others)
	defer visitors.Stop()
	must.NoError(t, visitors.Await(ctx, 50, time.Minute))
	must.NoError(t, s.Kill(lost))
	must.NoError(t, visitors.Await(ctx, 200, 3*time.Minute))
	count, failed, longest, err := visitors.Result()
	t.Logf("%s was switched off: %d requests succeeded, %d failed, the longest pause was %s", lost.Name, count, failed, longest)
	if failed > visitors.Cut() { // nobody can finish a response that the lost machine had begun
		t.Error(err)
	}
}

// containers returns an error unless there are so many containers on the machines that run, in ascending order.
func containers(ctx context.Context, s *machines.Swarm, want ...int) error {
	var got []int
	for _, m := range s.Machines {
		if !m.Running() {
			continue
		}
		list, err := m.Docker(ctx, "ps", "--quiet")
		if err != nil {
			return err
		}
		got = append(got, len(strings.Fields(list)))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("the machines have %d containers, want %d", got, want)
	}
	return nil
}

// serves waits until each node that runs responds with a page.
func serves(t *testing.T, ctx context.Context, s *machines.Swarm, want string) {
	t.Helper()
	for _, n := range s.Cluster.Nodes {
		if !n.Running() {
			continue
		}
		within(t, ctx, 30*time.Second, func() error {
			page, err := n.Get(ctx, host)
			if err == nil && !strings.Contains(page, want) {
				err = fmt.Errorf("%s: %q is missing in %q", n.Name, want, page)
			}
			return err
		})
	}
}

// change replaces text in the project file.
func change(t *testing.T, s *machines.Swarm, from, to string) {
	t.Helper()
	path := filepath.Join(s.Cluster.WorkDir, "waypoint.hcl")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o600)
	}
	must.NoError(t, err)
}

// nothingLeft returns an error if a machine that runs still has something that was made for the app.
func nothingLeft(ctx context.Context, s *machines.Swarm) error {
	for _, m := range s.Machines {
		if !m.Running() {
			continue
		}
		for _, list := range []string{"ps --all", "service ls", "volume ls", "secret ls", "config ls", "network ls --filter=label=waypoint.project"} {
			left, err := m.Docker(ctx, append(strings.Fields(list), "--quiet")...)
			if err != nil {
				return err
			}
			if left != "" && left != "waypoint-servers" { // That volume belongs to the machine.
				return fmt.Errorf("docker %s on %s: %s", list, m.Name, left)
			}
		}
	}
	return nil
}

func run(t *testing.T, ctx context.Context, s *machines.Swarm, args ...string) {
	t.Helper()
	if out, err := s.Cluster.Run(ctx, args...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func within(t *testing.T, ctx context.Context, limit time.Duration, check func() error) {
	t.Helper()
	must.NoError(t, harness.Until(ctx, limit, check))
}
