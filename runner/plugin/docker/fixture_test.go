package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// binary is the path of waypoint-entrypoint. It is set once, before any test.
var binary string

func TestMain(m *testing.M) { os.Exit(dockerd.Main(func() int { return run(m) })) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "waypoint-docker-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = harness.BuildEntrypoint(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	binary = filepath.Join(dir, "waypoint-entrypoint")
	return m.Run()
}

const timeout = time.Minute

// body is a fake body of the project file.
type body[T any] func(*T)

func (b body[T]) Decode(target any, _ map[string]map[string]string) error {
	if b != nil {
		b(target.(*T))
	}
	return nil
}

// fixture is an app and what was deployed of it.
type fixture struct {
	*testing.T
	app      plugin.App
	output   bytes.Buffer
	sequence uint64
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	dockerd.Need(t)
	return &fixture{
		T: t, app: plugin.App{Project: "shop" + ids.New(), Name: "web", Workspace: "default", Dir: t.TempDir()},
	}
}

// build builds a Dockerfile.
func (b *fixture) build(recipe string, set body[dockerfile.Body]) *plugin.Artifact {
	b.Helper()
	must.NoError(b, os.WriteFile(filepath.Join(b.app.Dir, "Dockerfile"), []byte(recipe), 0o600))
	artifact, err := dockerfile.Builder{}.Build(b.Context(), &plugin.BuildRequest{App: b.app, Body: set, Output: &b.output})
	if err != nil {
		b.Fatalf("%v\n%s", err, b.output.String())
	}
	return artifact
}

// request returns the request for the next deployment. Its servers cannot be reached.
func (b *fixture) request(artifact *plugin.Artifact, set body[Body]) *plugin.DeployRequest {
	b.sequence++
	return &plugin.DeployRequest{
		App: b.app, Body: set, Artifact: artifact, ID: ids.New(), Sequence: b.sequence, Output: &b.output,
		Entrypoint: plugin.Entrypoint{
			Binary: func(system, arch string) (string, error) {
				if system != "linux" {
					return "", fmt.Errorf("no entrypoint for %s and %s", system, arch)
				}
				return binary, nil
			},
			ServerAddrs: []string{"10.0.0.1:9"}, Token: "secret",
		},
	}
}

// deployment returns what the cluster knows of a deployment. It is destroyed when the test ends.
func (b *fixture) deployment(req *plugin.DeployRequest) plugin.Deployment {
	b.Helper()
	plan, err := Platform{}.Plan(b.Context(), req)
	must.NoError(b, err)
	req.Data, req.Volumes = plan.Data, plan.Volumes
	d := plugin.Deployment{App: b.app, ID: req.ID, Sequence: req.Sequence, Data: plan.Data}
	b.Cleanup(func() { b.destroy(d) })
	return d
}

func (b *fixture) deploy(req *plugin.DeployRequest) (plugin.Deployment, *plugin.Deployed) {
	b.Helper()
	d := b.deployment(req)
	made, err := Platform{}.Deploy(b.Context(), req)
	if err != nil {
		b.Fatalf("%v\n%s", err, b.output.String())
	}
	return d, made
}

func (b *fixture) destroy(d plugin.Deployment) {
	b.Helper()
	if err := (Platform{}).Destroy(context.Background(), &plugin.DestroyRequest{Deployment: d, Output: &b.output}); err != nil {
		b.Error(err)
	}
}

// await waits until a deployment has n instances that satisfy fn, and returns all.
func (b *fixture) await(d plugin.Deployment, n int, what string, fn func(plugin.InstanceStatus) bool) (list []plugin.InstanceStatus) {
	b.Helper()
	wait.For(b.T, timeout, fmt.Sprintf("%d instances %s", n, what), func() bool {
		var err error
		if list, err = (Platform{}).Status(b.Context(), &d); err != nil {
			b.Fatal(err)
		}
		count := 0
		for _, s := range list {
			if fn(s) {
				count++
			}
		}
		return count == n
	})
	return list
}

// inspected is a container as "docker inspect" shows it.
type inspected struct {
	ID     string
	Name   string
	State  struct{ Status string }
	Config struct {
		Env    []string
		Labels map[string]string
	}
	HostConfig struct {
		LogConfig struct{ Config map[string]string }
	}
}

// containers returns the containers of a deployment, or of the fixture's app.
func (b *fixture) containers(deployment string) []inspected {
	b.Helper()
	filter := "label=" + engine.LabelProject + "=" + b.app.Project
	if deployment != "" {
		filter = "label=" + engine.LabelDeployment + "=" + deployment
	}
	var list []inspected
	for id := range bytes.FieldsSeq([]byte(dockerd.Docker(b, "ps", "--all", "--quiet", "--filter="+filter))) {
		var one []inspected
		must.NoError(b, json.Unmarshal([]byte(dockerd.Docker(b, "inspect", string(id))), &one))
		list = append(list, one...)
	}
	return list
}

// states returns how many containers of a deployment are in each state.
func (b *fixture) states(d plugin.Deployment) map[string]int {
	b.Helper()
	states := map[string]int{}
	for _, c := range b.containers(d.ID) {
		states[c.State.Status]++
	}
	return states
}
