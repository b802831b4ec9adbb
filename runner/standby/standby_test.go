package standby

import (
	"context"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"

	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/images"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

const patience = time.Minute

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// cluster says that it has some servers, which are all up. Nothing dials them.
type cluster struct {
	grpc.ClientConnInterface
	servers atomic.Pointer[[]string]
}

func (c *cluster) set(servers ...string)          { c.servers.Store(&servers) }
func (c *cluster) Conn() grpc.ClientConnInterface { return c }
func (c *cluster) LearnServers([]string)          {}

func (c *cluster) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch reply := reply.(type) {
	case *runnerpb.GetSwarmResponse:
		reply.ServerAddrs = *c.servers.Load()
	case *versionpb.GetResponse:
		reply.Servers = *c.servers.Load()
	}
	return nil
}

func (c *cluster) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// start returns a Standby whose rounds the test runs itself.
func start(t *testing.T) (*Standby, *cluster) {
	dockerd.Need(t)
	c := &cluster{}
	c.set("a:1")
	registry, err := images.New(images.Config{Addr: "127.0.0.1:0", Dir: t.TempDir(), Conn: c})
	must.NoError(t, err)
	s := New(Config{Cluster: c, InSwarm: true, Registry: registry, OnReport: func() {}, Logger: hclog.NewNullLogger()})
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	tasks.Go(func() { _ = registry.Run(t.Context()) })
	tasks.Go(func() { engine.PublishServers(t.Context(), s.lists, func(err error) { t.Log(err) }) })
	return s, c
}

func TestContainersSeeTodaysServers(t *testing.T) {
	s, c := start(t)
	m := engine.ServersMount()
	began := time.Now().Format(time.RFC3339Nano)
	// The second container gets a new volume.
	for range 2 {
		c.set("a:1")
		must.NoError(t, s.followServers(t.Context()))
		id := dockerd.Docker(t, "run", "--detach", "--network=none", "--user=1234", "--read-only",
			"--volume="+m.Source+":"+m.Target+":ro", "--env="+engine.ServersVariable, "busybox", "sleep", "600")
		sees := func(servers ...string) {
			t.Helper()
			wait.For(t, patience, "the list "+strings.Join(servers, ","), func() bool {
				got := dockerd.Docker(t, "exec", id, "sh", "-c", "cat $WAYPOINT_ENTRYPOINT_SERVERS_FILE 2>&1 || true")
				return slices.Equal(strings.Fields(got), servers)
			})
		}
		sees("a:1")
		for _, servers := range [][]string{{"b:1", "c:1"}, {"a:1"}} {
			c.set(servers...)
			must.NoError(t, s.followServers(t.Context()))
			sees(servers...)
		}
		dockerd.Docker(t, "rm", "--force", id)
		wait.For(t, patience, "the volume to be unused", func() bool {
			return exec.CommandContext(t.Context(), "docker", "volume", "rm", m.Source).Run() == nil
		})
	}
	// An image that another container has, even for a moment, would outlive its workspace.
	users := dockerd.Docker(t, "events", "--since="+began, "--until=0s", "--filter=event=create", "--filter=type=container",
		"--format={{.Actor.Attributes.image}}")
	appImage := dockerd.Docker(t, "image", "inspect", "--format={{.Id}}", "busybox")
	if strings.Count(users, "busybox") > 2 || strings.Contains(users, appImage) {
		t.Errorf("the list was written through the image of an app:\n%s", users)
	}
}

func TestServicesAreReportedAndOnlyStrandedOnesRestart(t *testing.T) {
	s, c := start(t)
	dockerd.Docker(t, "swarm", "init", "--advertise-addr=127.0.0.1")
	t.Cleanup(func() { dockerd.Docker(t, "swarm", "leave", "--force") })
	create := func(name, image string, flags ...string) {
		args := []string{"service", "create", "--detach", "--no-resolve-image", "--stop-signal=KILL", "--network=host",
			"--name=" + name, "--label=" + engine.LabelDeployment + "=" + name}
		dockerd.Docker(t, slices.Concat(args, flags, []string{image, "sleep", "600"})...)
	}
	run := func(name string, flags ...string) {
		create(name, "busybox", append(flags, "--env=WAYPOINT_SERVER_ADDR=a:1")...)
		wait.For(t, patience, name, func() bool { return dockerd.Docker(t, "ps", "--quiet", "--filter=name="+name) != "" })
	}
	run("working")
	create("stopped", s.cfg.Registry.Addr()+"/web@sha256:"+strings.Repeat("1", 64), "--replicas=0")
	must.NoError(t, s.lookAtServices(t.Context()))
	report := s.Report()
	if !report.GetComplete() || !slices.Equal(report.GetMissingImages(), []string{"stopped"}) || len(report.GetFixedServers()) != 1 {
		t.Errorf("the report is %v", report)
	}

	c.set("b:1", "c:1")
	run("stranded")
	run("current", "--env="+engine.ServersVariable)
	must.NoError(t, s.lookAtServices(t.Context()))
	for name, want := range map[string]string{"working": "a:1", "current": "a:1", "stranded": "b:1,c:1"} {
		env := dockerd.Docker(t, "service", "inspect", "--format={{.Spec.TaskTemplate.ContainerSpec.Env}}", name)
		if !strings.Contains(env, "WAYPOINT_SERVER_ADDR="+want) {
			t.Errorf("%s has %s, want the servers %s", name, env, want)
		}
	}
}

func TestOneOlderTaskProtectsItsService(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	lastUp := time.Unix(1e9, 0)
	task := func(age time.Duration, desired swarm.TaskState) swarm.Task {
		made := swarm.Task{NodeID: "n", DesiredState: desired, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
		made.CreatedAt = lastUp.Add(-age * time.Duration(1+random.IntN(100)))
		return made
	}
	for range 200 {
		older, newer, lost := random.IntN(2), random.IntN(3), random.IntN(3)
		tasks := slices.Concat(
			slices.Repeat([]swarm.Task{task(time.Second, swarm.TaskStateRunning)}, older),
			slices.Repeat([]swarm.Task{task(-time.Second, swarm.TaskStateRunning)}, newer),
			slices.Repeat([]swarm.Task{task(time.Second, swarm.TaskStateShutdown)}, lost),
		)
		random.Shuffle(len(tasks), func(i, j int) { tasks[i], tasks[j] = tasks[j], tasks[i] })
		if got := isStranded(tasks, lastUp); got != (older == 0 && newer > 0) {
			t.Fatalf("with %d older, %d newer and %d lost tasks, stranded is %t", older, newer, lost, got)
		}
	}
}
