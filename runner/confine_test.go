package runner_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
	"waypoint/internal/allowance"
	"waypoint/internal/git/gittest"
	"waypoint/internal/wait"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/noop"
	"waypoint/test/must"
)

// spy has the body of a built-in plugin. It prints the body that it gets, and does nothing else.
type spy struct {
	noop.Noop
	plugin any
}

func (s spy) NewBody() any { return s.plugin.(plugin.Configurable).NewBody() }

func (s spy) print(body plugin.Body, output io.Writer) error {
	decoded := s.NewBody()
	if err := body.Decode(decoded, map[string]map[string]string{"artifact": {"tag": "t"}}); err != nil {
		return err
	}
	return json.NewEncoder(output).Encode(decoded)
}

func (s spy) Build(_ context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	return &plugin.Artifact{Description: "made"}, s.print(req.Body, req.Output)
}

func (s spy) Push(_ context.Context, req *plugin.PushRequest) (*plugin.Artifact, error) {
	return req.Artifact, s.print(req.Body, req.Output)
}

func (s spy) Plan(_ context.Context, req *plugin.DeployRequest) (*plugin.Plan, error) {
	fmt.Fprintln(req.Output, "listens on", req.Port)
	fmt.Fprintln(req.Output, "is limited to", req.App.PreviewLimits)
	return &plugin.Plan{HonorsLifetime: true}, s.print(req.Body, req.Output)
}

func (s spy) Status(context.Context, *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	return nil, nil
}

func (s spy) Deploy(context.Context, *plugin.DeployRequest) (*plugin.Deployed, error) {
	return &plugin.Deployed{}, nil
}

func (s spy) Release(_ context.Context, req *plugin.ReleaseRequest) (*plugin.Released, error) {
	return &plugin.Released{}, s.print(req.Body, req.Output)
}

func spyOn[P any](plugins map[string]P) {
	for name, p := range plugins {
		if name != "noop" && name != "exec" {
			plugins[name] = any(spy{plugin: p}).(P)
		}
	}
}

// ReserveURLs answers the job of a preview, which asks for the URLs of its apps.
func (*hostnames) ReserveURLs(_ context.Context, req *hostnamepb.ReserveURLsRequest) (*hostnamepb.ReserveURLsResponse, error) {
	return &hostnamepb.ReserveURLsResponse{Urls: slices.Repeat([]string{"http://app.localhost/"}, len(req.GetApps()))}, nil
}

// newConfineFixture has a project with secrets and all allowances, its preview pr-7, and a runner with spies.
func newConfineFixture(t *testing.T) *fixture {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	t.Setenv("CLOUD_KEY", "CANARY")
	t.Setenv("MIRROR", "near")
	t.Setenv("WAYPOINT_PREVIEW_ENV", "OTHER,MIRROR")
	b := newFixture(t, 5*time.Minute, 1)
	plugins, err := runner.BuiltIn()
	must.NoError(t, err)
	spyOn(plugins.Builders)
	spyOn(plugins.Registries)
	spyOn(plugins.Platforms)
	spyOn(plugins.Releasers)
	b.start(func(c *runner.Config) { c.Plugins = plugins })
	b.initJob(&projectpb.ApplyProjectRequest{
		Apps:             []string{"web"},
		Variables:        map[string]string{"live": "STORED", "key": "live-key"},
		PreviewVariables: map[string]string{"key": "test-key"},
	})
	b.initJob(&projectpb.ApplyProjectRequest{Variables: map[string]string{"region": "north"}, MarkForPreviews: true})
	b.Do(&commandpb.Command_ProjectAllow{ProjectAllow: &commandpb.ProjectAllow{Request: &projectpb.AllowRequest{
		Project: "shop", Allow: allowance.All(),
	}}})
	b.EmptyPreview("shop", 7)
	b.Do(&commandpb.Command_PreviewConfigure{PreviewConfigure: &commandpb.PreviewConfigure{
		Project: "shop", Settings: &previewpb.Settings{Limit: 5, CpuMillicores: 250, PidsLimit: 80},
	}})
	b.repository(false) // With a followed branch, the files of other jobs do not turn previews off.
	return b
}

// observe runs "up", and returns its error, and all that it has printed or configured.
func (b *fixture) observe(workspace string, source *deploymentpb.Source) (failure, seen string) {
	b.Helper()
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: workspace, Source: source}
	if source == nil {
		spec.Folder = b.dir
	}
	id := b.submit(spec)
	wait.For(b.T, 3*time.Minute, "the job to end", func() bool { return b.job(id).GetEndedAt() != nil })
	tx := b.Store.Read()
	failure = b.job(id).GetError()
	seen = fmt.Sprintln(b.watch(0, id, nil).text, failure, tx.ConfigPolicy("shop", "web"))
	for _, v := range tx.ProjectVariables("shop") {
		if tx.Deployment(v.GetScope().GetDeployment()).GetFence().GetJobId() == id {
			value, err := b.Keyring.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
			must.NoError(b, err)
			seen += v.GetName() + "=" + string(value) + "\n"
		}
	}
	return failure, seen
}

func writePullRequest(t *testing.T, dir, out string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		text = strings.ReplaceAll(text, "OUT", out)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			must.NoError(t, os.Symlink(target, path))
		} else {
			must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
}

// Each pull request is also deployed to an ordinary workspace, which shows that its files do reach what they aim at.
func TestFilesOfAPullRequestStayInItsPreview(t *testing.T) {
	b := newConfineFixture(t)
	out := t.TempDir()
	writePullRequest(t, out, out, hclFiles("", reads(`"CANARY"`), "env", "x=\"CANARY\"\n",
		"compose.yaml", "services: {other: {image: app, environment: {X: CANARY}}}"))
	repo := gittest.New(t)
	url := repo.HTTP("", "", nil)
	tree := strings.TrimSpace(repo.Git("rev-parse", "--show-toplevel"))
	all := pullRequests()
	for i, name := range slices.Sorted(maps.Keys(all)) {
		pull := all[name]
		var source *deploymentpb.Source
		if strings.HasSuffix(name, "in a checkout") { // Git would be too slow for all of them.
			writePullRequest(t, filepath.Join(tree, fmt.Sprint(i)), out, pull.files)
			commit := repo.Commit(map[string]string{"shared": "common"})
			source = &deploymentpb.Source{Url: url, Commit: commit, Path: fmt.Sprint(i)}
		} else {
			b.dir = t.TempDir()
			writePullRequest(t, b.dir, out, pull.files)
		}
		failure, confined := b.observe("pr-7", source)
		if (failure == "") != (pull.refused == "") || !strings.Contains(failure, pull.refused) {
			t.Errorf("%s: the preview ends with %q, want %q", name, failure, pull.refused)
		} else if !strings.Contains(confined, pull.gets) {
			t.Errorf("%s: the preview lacks %q:\n%s", name, pull.gets, confined)
		}
		_, ordinary := b.observe("staging", source)
		for _, text := range pull.reaches {
			text = strings.ReplaceAll(text, "OUT", out)
			if strings.Contains(confined, text) {
				t.Errorf("%s: the preview reaches %q:\n%s", name, text, confined)
			}
			if !strings.Contains(ordinary, text) {
				t.Errorf("%s: an ordinary workspace does not reach %q either:\n%s", name, text, ordinary)
			}
		}
	}
}

func TestAPreviewFromAUsersDirectoryWritesToNoneOfIt(t *testing.T) {
	b := newConfineFixture(t)
	app := deploys("docker", `binds = ["./data:/data", "./conf:/conf", "./link:/link:ro"]`)
	writePullRequest(t, b.dir, t.TempDir(), hclFiles("", app, "data/a", "", "conf", "", "link", "-> OUT"))
	failure, seen := b.observe("pr-7", nil)
	if failure != "" || !strings.Contains(seen, `["dir-data:/data"],"ExternalVolumes":null,"Binds":["./conf:/conf:ro"]`) {
		t.Error(seen)
	}
}

func TestAPreviewLeavesOutPortsAndBackups(t *testing.T) {
	b := newConfineFixture(t)
	app := deploys("docker", `volumes = ["data:/data"]`) + "port \"ssh\" {\ntarget = 2222\n}\nbackup {\nvolume = \"data\"\n}"
	writePullRequest(t, b.dir, "", hclFiles("", app))
	if failure, seen := b.observe("pr-7", nil); failure != "" {
		t.Fatal(seen)
	}
	if len(b.deployments()[0].GetPorts())+len(b.Store.Read().Project("shop").GetBackups()) > 0 {
		t.Error("the preview has ports or backups")
	}
}

func TestAPullRequestCannotRaiseItsLimits(t *testing.T) {
	b := newConfineFixture(t)
	writePullRequest(t, b.dir, "", hclFiles("preview {\nmemory = \"9GB\"\ncpu = 8\n}\n", deploys("docker", "")))
	for workspace, want := range map[string]string{"pr-7": "&{0 250000000 80}", "staging": "<nil>"} {
		if failure, seen := b.observe(workspace, nil); failure != "" || !strings.Contains(seen, "is limited to "+want) {
			t.Fatal(seen)
		}
	}
	if got := b.deployments()[0].GetFileFormat(); got != deploymentpb.FileFormat_FILE_FORMAT_HCL {
		t.Errorf("the deployment has the format %s", got)
	}
}

func TestAPreviewCannotNameAnotherProject(t *testing.T) {
	b := newConfineFixture(t)
	writePullRequest(t, b.dir, "", map[string]string{"waypoint.hcl": "project = \"bank\"\napp \"web\" {}"})
	if failure, seen := b.observe("pr-7", nil); !strings.Contains(failure, `belongs to project "bank"`) {
		t.Error(seen)
	}
}

func TestAnAppOfAPullRequestJoinsItsProjectWithTheMerge(t *testing.T) {
	b := newConfineFixture(t)
	writePullRequest(t, b.dir, "", hclFiles(`app "new" {}`, ""))
	for _, workspace := range []string{"pr-7", "staging"} {
		failure, seen := b.observe(workspace, nil)
		app := b.Store.Read().Project("shop").GetApps()[0]
		if failure != "" || app.GetName() != "new" || app.IsIn("default") != (workspace == "staging") {
			t.Errorf("after a job in %s, the app is %v:\n%s", workspace, app, seen)
		}
	}
}

// If this test fails for a new attribute, decide what the plugin's Confine and Admit do with it, and then correct the number.
func TestEveryAttributeOfAPluginIsConfined(t *testing.T) {
	plugins, err := runner.BuiltIn()
	must.NoError(t, err)
	got := map[string]int{}
	countConfined(t, got, plugins.Builders)
	countConfined(t, got, plugins.Registries)
	countConfined(t, got, plugins.Platforms)
	countConfined(t, got, plugins.Releasers)
	want := map[string]int{
		"docker.Body": 54, "dockerfile.Body": 22, "execbuild.Body": 4, "external.Body": 2, "files.Body": 9, "kubernetes.Body": 64,
		"kubernetes.ReleaseBody": 17, "local.Body": 7, "pack.Body": 7, "registry.PullBody": 17, "registry.PushBody": 15, "registry.RefBody": 4,
	}
	if !maps.Equal(got, want) {
		t.Errorf("the bodies have these numbers of attributes: %#v", got)
	}
}

func countConfined[P any](t *testing.T, counts map[string]int, plugins map[string]P) {
	delete(plugins, "noop")
	for _, p := range plugins {
		body := spy{plugin: p}.NewBody()
		if _, ok := body.(plugin.Confinable); !ok {
			t.Errorf("%T is not Confinable", body)
		}
		counts[reflect.TypeOf(body).Elem().String()] = countAttributes(reflect.TypeOf(body))
	}
}

func countAttributes(t reflect.Type) (n int) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return 1
	}
	for i := range t.NumField() {
		if t.Field(i).Tag.Get("hcl") != "" {
			n += countAttributes(t.Field(i).Type)
		}
	}
	return n
}
