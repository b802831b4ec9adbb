package docker

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestTuningReachesAllContainers(t *testing.T) {
	f := newFixture(t)
	artifact := f.build("FROM busybox\nENV PORT=1234\n", nil)
	d, _ := f.deploy(f.request(artifact, func(b *Body) {
		b.Command, b.NoPort, b.Binds = []string{"sleep", "600"}, true, []string{"new/dir:/data"}
		b.Container = &Tuning{
			Hostname: "box", Aliases: []string{"alias"}, Segments: []string{"back"}, CreateBinds: true, StopSignal: "KILL", StopTimeout: "1m",
			CapDrop: []string{"ALL"}, NoNewPrivileges: true, Ulimits: map[string]string{"nofile": "777"}, PidsLimit: 99,
		}
	}))
	must.NoError(t, Platform{}.Scale(t.Context(), &plugin.ScaleRequest{Deployment: d, Instances: 2, Output: &f.output}))
	const format = `--format={{.Config}} {{.Config.StopTimeout}} {{json .HostConfig}} {{range $name, $n := .NetworkSettings.Networks}}<{{$name}}>{{$n.Aliases}}{{end}}`
	list := f.containers(d.ID)
	if len(list) != 2 {
		t.Fatalf("%d containers", len(list))
	}
	for _, c := range list {
		got := dockerd.Docker(t, "inspect", format, c.ID)
		for _, want := range []string{
			"{box ", "PORT=1234", envGrace + "=1m0s", " 65 ", `"CapDrop":["ALL"]`, "no-new-privileges", `"Hard":777`, `"PidsLimit":99`, "_back>[web alias",
			envKeepFileLimit + "=1",
		} {
			if !strings.Contains(got, want) || strings.Contains(got, "-default>") {
				t.Errorf("want %s, and only the segment's network, in %s", want, got)
			}
		}
	}
}

func TestTuningThatCannotWorkIsRefused(t *testing.T) {
	for _, wrong := range []Tuning{
		{Aliases: []string{"a,b"}}, {WorkingDir: "app"}, {StopSignal: "NONE"}, {StopTimeout: "soon"}, {ShmSize: "big"},
		{ExtraHosts: []string{"db"}}, {Ulimits: map[string]string{"files": "1"}},
	} {
		if err := wrong.check(); !errs.Is(err, errs.Invalid) {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
	for version, works := range map[string]bool{"1.41": false, "1.44": true} {
		task := &swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}, Resources: &swarm.ResourceRequirements{Limits: &swarm.Limit{}}}
		if err := (&Tuning{NoNewPrivileges: true}).applyToTask(task, version); (err == nil) != works || (task.ContainerSpec.Privileges != nil) != works {
			t.Errorf("no_new_privileges in a swarm with API %s: %v", version, err)
		}
	}
}

func TestEntrypointForbidsNewPrivilegesInAnOldSwarm(t *testing.T) {
	for _, c := range []*swarm.ContainerSpec{
		{Command: []string{"/waypoint-entrypoint", "app"}, Args: []string{"serve"}},
		{Args: []string{"/waypoint-entrypoint", "app", "serve"}},
	} {
		err := forbidNewPrivileges(c, "1.41")
		if got := strings.Join(append(c.Command, c.Args...), " "); err != nil || got != "/waypoint-entrypoint --no-new-privileges app serve" {
			t.Errorf("the command is %q, %v", got, err)
		}
	}
}
