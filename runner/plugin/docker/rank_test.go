package docker

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/internal/ids"
	"waypoint/internal/rank"
	"waypoint/internal/wait"
	"waypoint/runner/databases/containers"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// competition lets one process hold memory until another has tried to get its own. It prints both exit codes.
const competition = `mkfifo /held /tried
{ %s /entrypoint dd if=/dev/zero bs=%dM count=1 2>/dev/null; echo "holder $?" >>/codes; } |
	{ head -c1 >/dev/null; echo >/held; read _ </tried; cat >/dev/null; } &
read _ </held
%s /entrypoint dd if=/dev/zero of=/dev/null bs=%dM count=1 2>/dev/null
echo "grower $?" >>/codes
echo >/tried
wait
cat /codes`

func TestTheKernelKillsByClassAndSize(t *testing.T) {
	dockerd.Need(t)
	for _, test := range []struct {
		holder, grower rank.Class
		held, wanted   int // MiB, of 200
		victim         string
	}{
		{rank.Preview, rank.Data, 30, 220, "grower"}, // A small bystander outlives a leak of any class.
		{rank.Data, rank.App, 102, 220, "grower"},    // A database outlives a leak that is smaller.
		{rank.Preview, rank.App, 90, 140, "holder"},  // A preview makes room for an app that is larger.
	} {
		script := fmt.Sprintf(competition,
			plugin.OOMScoreVariable(test.holder), test.held, plugin.OOMScoreVariable(test.grower), test.wanted)
		got := dockerd.Docker(t, "run", "--rm", "--network=none", "--memory=200m", "--memory-swap=200m",
			"--volume="+binary+":/entrypoint:ro", "busybox", "sh", "-c", script)
		if !strings.Contains(got, test.victim+" 137") || strings.Count(got, "137") != 1 {
			t.Errorf("%+v: the exit codes are %q", test, got)
		}
	}
}

// hasRank checks the class and the limits of the only container with a label. The limits are memory, CPU and processes.
func (b *fixture) hasRank(label string, class rank.Class, limits string) {
	b.Helper()
	id := strings.TrimSpace(dockerd.Docker(b.T, "ps", "--all", "--quiet", "--filter=label="+label))
	const format = `--format={{.Config}} <{{with .HostConfig}}{{json .Memory}} {{json .NanoCpus}} {{json .PidsLimit}}{{end}}>`
	got := dockerd.Docker(b.T, "inspect", format, id)
	for _, want := range []string{rank.Label + ":" + string(class), plugin.OOMScoreVariable(class), "<" + limits + ">"} {
		if !strings.Contains(got, want) {
			b.Errorf("want %s in %s", want, got)
		}
	}
}

func TestContainersGetTheirClassAndTheLimitsOfPreviews(t *testing.T) {
	f := newFixture(t)
	artifact := f.build("FROM busybox\nCMD [\"sleep\", \"600\"]\n", nil)
	deploy := func(set body[Body]) string {
		d, _ := f.deploy(f.request(artifact, set))
		return engine.LabelDeployment + "=" + d.ID
	}
	f.hasRank(deploy(nil), rank.App, "0 0 null")
	f.hasRank(deploy(func(b *Body) { b.Volumes = []string{"ranked-" + f.app.Project + ":/data"} }), rank.Data, "0 0 null")

	f.app.PreviewLimits = &plugin.Limits{Pids: 70}
	f.hasRank(deploy(func(b *Body) {
		b.Resources = map[string]string{"memory": "9GB", "cpu": "0.5"}
		b.Container = &Tuning{PidsLimit: -1}
		b.Labels = map[string]string{rank.Label: string(rank.Data)}
		b.StaticEnvironment = map[string]string{plugin.EnvOOMScoreAdj: "0"}
	}), rank.Preview, "1073741824 500000000 70")

	db := &containers.Database{App: f.app, ID: ids.New(), Output: &f.output}
	must.NoError(t, db.Start(t.Context(), &containers.Member{Name: "db-1", Image: "busybox", Command: []string{"true"}}))
	f.hasRank(engine.LabelDatabase+"="+db.ID, rank.Preview, "1073741824 1000000000 70")
	must.NoError(t, db.RemoveMember(t.Context(), "db-1"))
}

func testServiceOfAPreview(f *fixture, image *plugin.Artifact) {
	f.app.PreviewLimits = &plugin.Limits{MemoryBytes: 256 << 20}
	d, _ := f.deploy(f.request(image, nil))
	wait.For(f.T, timeout, "the container", func() bool { return len(f.containers(d.ID)) == 1 })
	f.hasRank(engine.LabelDeployment+"="+d.ID, rank.Preview, "268435456 1000000000 1024")
}

func TestOnlyCustomLimitsChangeAPreview(t *testing.T) {
	digest := func(limits *plugin.Limits) string {
		artifact := &plugin.Artifact{Image: &plugin.Image{Digest: "sha256:1"}}
		req := &plugin.DeployRequest{App: plugin.App{PreviewLimits: limits}, Artifact: artifact}
		return settingsDigest(t.Context(), nil, req, &Body{}, "d1")
	}
	if digest(&plugin.Limits{}) != digest(nil) {
		t.Error("the default limits restart a preview")
	}
	if digest(&plugin.Limits{MemoryBytes: 2 << 30}) == digest(nil) {
		t.Error("a preview does not get new limits")
	}
}
