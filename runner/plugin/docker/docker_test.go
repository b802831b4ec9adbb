package docker

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// forever is an image that runs until it is stopped.
const forever = "FROM busybox\nCMD trap 'exit 0' TERM; while :; do sleep 0.1; done\n"

func replicas(n int) body[Body] { return func(body *Body) { body.Replicas = &n } }

func failed(s plugin.InstanceStatus) bool { return s.State == plugin.InstanceFailed }

func TestDeployAndDestroy(t *testing.T) {
	b := newFixture(t)
	image := b.build(forever, nil)
	d, _ := b.deploy(b.request(image, replicas(2)))
	other := b.request(image, nil)
	other.App.Name = "api"
	second, _ := b.deploy(other)

	list := b.containers(d.ID)
	if len(list) != 2 || list[0].HostConfig.LogConfig.Config["max-size"] == "" {
		t.Fatalf("containers are %+v", list)
	}
	if !slices.Contains(list[0].Config.Env, "PORT=3000") {
		t.Errorf("environment is %q", list[0].Config.Env)
	}
	if want := plugin.EnvMachine + "=" + dockerd.Docker(t, "info", "--format={{.Name}}"); !slices.Contains(list[0].Config.Env, want) {
		t.Errorf("environment is %q, without %s", list[0].Config.Env, want)
	}
	if name := dockerd.Docker(t, "exec", list[0].ID, "cat", "/proc/1/comm"); !strings.HasPrefix("waypoint-entrypoint", name) {
		t.Errorf("process 1 is %s", name)
	}
	// Apps find each other by name.
	dockerd.Docker(t, "exec", b.containers(second.ID)[0].ID, "ping", "-c1", "web")
	if strings.Contains(b.output.String(), "secret") {
		t.Errorf("the token is in the output:\n%s", b.output.String())
	}

	for _, each := range []plugin.Deployment{d, second, second} {
		b.destroy(each)
	}
	b.nothingLeft()
}

// nothingLeft fails the test if the engine has more than the images of the app.
func (b *fixture) nothingLeft() {
	b.Helper()
	for _, kind := range []string{"container", "volume", "network"} {
		args := []string{kind, "ls", "--quiet", "--filter=label=" + engine.LabelProject + "=" + b.app.Project}
		if kind == "container" {
			args = append(args, "--all")
		}
		if kind == "volume" {
			args[3] = "--filter=label=" + labelEntrypoint
		}
		if left := dockerd.Docker(b, args...); left != "" {
			b.Errorf("left: %s %s", kind, left)
		}
	}
}

func TestDestroyAfterAnInterruptedDeploy(t *testing.T) {
	b := newFixture(t)
	req := b.request(b.build(forever, nil), func(body *Body) { body.Networks = []string{"nosuch"} })
	d := b.deployment(req)
	if _, err := (Platform{}).Deploy(t.Context(), req); err == nil || len(b.containers(d.ID)) != 1 {
		t.Fatalf("error is %v, containers are %v", err, b.containers(d.ID))
	}
	b.destroy(d)
	b.nothingLeft()
}

// TestImages runs the entrypoint in all kinds of images, each with a command that exits with 7.
func TestImages(t *testing.T) {
	b := newFixture(t)
	for name, test := range map[string]struct {
		recipe string
		set    func(*Body)
	}{
		"shell form":       {recipe: "FROM busybox\nCMD echo hello; exit 7"},
		"entrypoint":       {recipe: "FROM busybox\nENTRYPOINT [\"sh\", \"-c\"]\nCMD [\"echo hello; exit 7\"]"},
		"command":          {recipe: "FROM busybox\nCMD true", set: func(d *Body) { d.Command = []string{"sh", "-c", "echo hello; exit 7"} }},
		"other user":       {recipe: "FROM busybox\nUSER 1000:1000\nCMD echo hello; exit $((7 + $(id -u) - 1000))"},
		"user of the body": {recipe: "FROM busybox\nCMD echo hello; exit $(id -u)", set: func(d *Body) { d.User = "7" }},
		"read-only":        {recipe: "FROM busybox\nCMD echo hello; touch /file || exit 7", set: func(d *Body) { d.ReadOnly = true }},
		"scratch":          {recipe: "FROM busybox AS files\nFROM scratch\nCOPY --from=files /bin/busybox /sh\nCMD [\"/sh\", \"-c\", \"echo hello; exit 7\"]"},
	} {
		t.Run(name, func(t *testing.T) {
			image := b.build(test.recipe, nil)
			d, _ := b.deploy(b.request(image, func(body *Body) {
				body.Restart = "never"
				if test.set != nil {
					test.set(body)
				}
			}))
			s := b.await(d, 1, "failed", failed)[0]
			if !strings.Contains(s.Reason, "exit code 7") || !strings.Contains(s.Output, "hello\n") {
				t.Errorf("status is %+v", s)
			}
		})
	}
}

func TestCrashLoopHasFailed(t *testing.T) {
	b := newFixture(t)
	d, _ := b.deploy(b.request(b.build("FROM busybox\nCMD echo no database; exit 3", nil), nil))
	s := b.await(d, 1, "failed", failed)[0]
	if !strings.Contains(s.Reason, "times, the last time with exit code 3") || !strings.Contains(s.Output, "no database") {
		t.Errorf("status is %+v", s)
	}
}

func TestInstancesWithoutEntrypointAreReadyWhenTheyKeepRunning(t *testing.T) {
	b := newFixture(t)
	req := b.request(b.build(forever, nil), nil)
	req.Entrypoint.Binary = nil
	d, _ := b.deploy(req)
	b.await(d, 1, "starting", func(s plugin.InstanceStatus) bool { return s.State == plugin.InstanceStarting })
	b.await(d, 1, "ready", func(s plugin.InstanceStatus) bool { return s.State == plugin.InstanceReady })
}

func TestStorageBelongsToOneVersion(t *testing.T) {
	t.Run("volume", func(t *testing.T) {
		b := newFixture(t)
		volume := volumeOf(b)
		t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", volume) }) // it outlives the deployments
		testStorage(b, "volume "+volume, func(body *Body) { body.Volumes = []string{volume + ":/data"} })
	})
	t.Run("directory", func(t *testing.T) {
		b := newFixture(t)
		path := t.TempDir()
		testStorage(b, "directory "+path, func(body *Body) { body.Binds = []string{path + ":/data"} })
	})
}

func TestOnlyTheSameImageAndSettingsAreUnchanged(t *testing.T) {
	b := newFixture(t)
	volume := volumeOf(b)
	t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", volume) }) // it outlives the deployments
	must.NoError(t, os.WriteFile(filepath.Join(b.app.Dir, "app.conf"), nil, 0o600))
	set := func(body *Body) { body.Volumes = []string{volume + ":/data"} }
	image := b.build(forever, nil)
	d, _ := b.deploy(b.request(image, set))
	check := func(name string, want bool, d plugin.Deployment, req *plugin.DeployRequest) {
		t.Helper()
		if got, err := (Platform{}).Unchanged(t.Context(), &d, req); err != nil || got != want {
			t.Errorf("%s: unchanged: %v, %v", name, got, err)
		}
	}
	check("the same", true, d, b.request(image, set))
	check("built again", true, d, b.request(b.build(forever, nil), set))
	check("another image", false, d, b.request(b.build(forever+"\nLABEL a=b", nil), set))
	check("another user", false, d, b.request(image, func(body *Body) { set(body); body.User = "1" }))
	check("a file that may have changed", false, d, b.request(image, func(body *Body) { set(body); body.Binds = []string{"app.conf:/app.conf"} }))
	configured := b.request(image, set)
	configured.Settings = "others"
	check("another configuration", false, d, configured)
	without, _ := b.deploy(b.request(image, nil))
	check("without a volume", false, without, b.request(image, nil))
}

func testStorage(b *fixture, storage string, set body[Body]) {
	image := b.build(forever, nil)
	first, made := b.deploy(b.request(image, set))
	if made.Replaced {
		b.Error("v1 replaced something")
	}
	if shared, err := (Platform{}).Shared(b.Context(), &first); err != nil || !slices.Equal(shared, []string{storage}) {
		b.Errorf("instances share %q, %v", shared, err)
	}
	second, made := b.deploy(b.request(image, set))
	if want := "stop v1 before v2 starts: both use " + storage; !made.Replaced || !strings.Contains(b.output.String(), want) {
		b.Errorf("%q is missing in\n%s", want, b.output.String())
	}
	b.run(map[string]plugin.Deployment{"exited": first, "running": second})
	must.NoError(b, (Platform{}).Restore(b.Context(), &plugin.RestoreRequest{Deployment: first, Output: &b.output}))
	b.run(map[string]plugin.Deployment{"running": first, "exited": second})

	// A version that cannot start gives the volume back.
	req := b.request(image, func(body *Body) { set(body); body.Entrypoint = []string{"/nosuch"} })
	req.Entrypoint.Binary = nil
	b.deployment(req)
	if _, err := (Platform{}).Deploy(b.Context(), req); err == nil {
		b.Error("v3 has started")
	}
	b.run(map[string]plugin.Deployment{"running": first})
}

// run checks the state of the containers of deployments.
func (b *fixture) run(want map[string]plugin.Deployment) {
	b.Helper()
	for state, d := range want {
		if got := b.states(d); got[state] != 1 || len(got) != 1 {
			b.Errorf("containers of v%d are %v, not %s", d.Sequence, got, state)
		}
	}
}

func TestScale(t *testing.T) {
	b := newFixture(t)
	d, _ := b.deploy(b.request(b.build(forever, nil), replicas(2)))
	for _, step := range []struct {
		instances int
		want      map[string]int
	}{
		{3, map[string]int{"running": 3}},
		{1, map[string]int{"running": 1}},
		{0, map[string]int{"exited": 1}},
		{2, map[string]int{"running": 2}},
	} {
		must.NoError(t, (Platform{}).Scale(t.Context(), &plugin.ScaleRequest{Deployment: d, Instances: step.instances, Output: &b.output}))
		if got := b.states(d); !maps.Equal(got, step.want) {
			t.Errorf("scaled to %d: containers are %v", step.instances, got)
		}
	}
	for _, c := range b.containers(d.ID) {
		if name := dockerd.Docker(t, "exec", c.ID, "cat", "/proc/1/comm"); !strings.HasPrefix("waypoint-entrypoint", name) {
			t.Errorf("process 1 is %s", name)
		}
	}
}

func TestOtherEngine(t *testing.T) {
	b := newFixture(t)
	d, _ := b.deploy(b.request(b.build(forever, nil), nil))
	d.Data = []byte(`{"engine": "unix:///other"}`)
	err := Platform{}.Destroy(t.Context(), &plugin.DestroyRequest{Deployment: d, Output: &b.output})
	if !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "DOCKER_HOST=unix:///other") {
		t.Errorf("error is %v", err)
	}
}
