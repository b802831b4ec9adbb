package recipe

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/apppb"
	"waypoint/api/recipepb"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

func bodyOf(t testing.TB, app *projectfile.App) (body docker.Body) {
	t.Helper()
	must.NoError(t, app.Deploy.Use.Decode(&body, nil))
	return body
}

func asJSON(t testing.TB, values ...any) string {
	text, err := json.Marshal(values)
	must.NoError(t, err)
	return string(text)
}

// wiki returns the project in testdata, and the encoded recipe of its app.
func wiki(t testing.TB) (*projectfile.Project, []byte) {
	project, err := projectfile.LoadProject("testdata/waypoint.hcl", projectfile.Options{Workspace: "live"})
	must.NoError(t, err)
	body, err := json.Marshal(bodyOf(t, project.App("web")))
	must.NoError(t, err)
	encoded, err := Encode(Source{
		Project:   project,
		App:       project.App("web"),
		Artifact:  &plugin.Artifact{},
		Platform:  &plugin.Recipe{Body: body, Files: []plugin.File{{Path: "/mail", Content: "mounted", Mode: 0o644}}},
		Databases: map[string]string{"postgres://app:old@db/app": "db"},
	}.Content())
	must.NoError(t, err)
	return project, encoded
}

func opened(app string, content *recipepb.Content) Opened {
	return Opened{Recipe: &recipepb.Recipe{Id: app, App: &apppb.Ref{Project: "wiki", App: app}}, Content: content}
}

func appOf(content *recipepb.Content) *projectfile.App {
	return Project([]Opened{opened("web", content)}, "live", "/empty").Apps[0]
}

// Backups have recipes like testdata/version1.gz. Never write that file again.
func TestRecipesOfAllVersionsGiveTheAppOfTheirFile(t *testing.T) {
	original, current := wiki(t)
	version1, err := os.ReadFile("testdata/version1.gz")
	must.NoError(t, err)
	want := original.App("web")
	delete(want.Env, "DATABASE_URL")
	want.Files = append(want.Files, projectfile.File{Name: "MAIL_", Path: "/mail", Content: "mounted", Mode: 0o644})
	original.Volumes[0].Position = hclfile.Position{}
	describe := func(p *projectfile.Project) string {
		a := p.App("web")
		return asJSON(t, p.Parallel, p.Volumes, p.Format(), bodyOf(t, a),
			a.Env, a.Files, a.BeforeRelease, a.Service, a.Rules, a.Schedules, a.Ports, a.Lifecycle, a.Replaced)
	}
	for name, encoded := range map[string][]byte{"version 1": version1, "the current version": current} {
		content, err := Decode(encoded)
		must.NoError(t, err)
		project := Project([]Opened{opened("web", content)}, "live", t.TempDir())
		if got, want := describe(project), describe(original); got != want {
			t.Errorf("%s gives\n%s\nwant\n%s", name, got, want)
		}
		if !maps.Equal(project.Secrets, map[string]string{"key": "k<3y"}) || content.GetDatabaseVariables()["DATABASE_URL"] != "db" {
			t.Errorf("%s has the secrets %v and the databases %v", name, project.Secrets, content.GetDatabaseVariables())
		}
	}
	if _, again := wiki(t); !bytes.Equal(again, current) {
		t.Error("an unchanged app gets another recipe")
	}
}

func TestWhatARunnerCannotReadIsRefused(t *testing.T) {
	newer, err := Encode(&recipepb.Content{Version: version + 1, Platform: "docker"})
	must.NoError(t, err)
	local, err := Encode(&recipepb.Content{Version: version, Platform: "local"})
	must.NoError(t, err)
	large := &recipepb.Content{Version: version, Platform: "docker", Body: make([]byte, maxDecoded)}
	if _, err := Encode(large); !errs.Is(err, errs.Exhausted) {
		t.Errorf("encode a large recipe: %v", err)
	}
	var compressed bytes.Buffer
	plain, _ := proto.Marshal(large)
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(plain)
	must.NoError(t, w.Close())
	for i, encoded := range [][]byte{newer, local, compressed.Bytes(), nil} {
		if _, err := Decode(encoded); err == nil {
			t.Errorf("content %d is accepted", i)
		}
	}
	if err := appOf(&recipepb.Content{Body: []byte(`{"Newer":1}`)}).Deploy.Use.Decode(&docker.Body{}, nil); err == nil {
		t.Error("an unknown setting is ignored")
	}
}

func TestALoginIsKeptOnlyForTheRegistryThatMachinesPullFrom(t *testing.T) {
	project, _ := wiki(t)
	source := Source{Project: project, App: project.App("web"), Artifact: &plugin.Artifact{Image: &plugin.Image{Login: "ann"}}}
	for image, want := range map[string]string{"example.com/wiki@sha256:1": "ann", "127.0.0.1:9705/wiki@sha256:1": "", "sha256:1": ""} {
		source.Platform = &plugin.Recipe{Image: image}
		if got := opened("web", source.Content()).Login(); got != want {
			t.Errorf("%s has the login %q", image, got)
		}
	}
}

func FuzzDecode(f *testing.F) {
	_, encoded := wiki(f)
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		content, err := Decode(encoded)
		if err == nil {
			err = appOf(content).Deploy.Use.Decode(&docker.Body{}, nil)
		}
		if err != nil && !errs.Is(err, errs.Invalid) && !errs.Is(err, errs.Unimplemented) {
			t.Error(err)
		}
	})
}

func TestAForkGoesWithoutTheValuesOfWorkspaceBlocks(t *testing.T) {
	_, encoded := wiki(t)
	content, err := Decode(encoded)
	must.NoError(t, err)
	content.Overrides.Body = true
	app := appOf(content)
	if names := DropOverrides(app); !slices.Equal(names, []string{"MAIL", "PAYMENTS", "static_environment"}) {
		t.Errorf("dropped %v", names)
	}
	if static := bodyOf(t, app).StaticEnvironment; !maps.Equal(app.Env, map[string]string{"MAIL": "sandbox"}) || len(static) > 0 {
		t.Errorf("the app has %v and %v", app.Env, static)
	}
}

func TestOnlyWholeHostsAreReplaced(t *testing.T) {
	const others = " admin@wiki.org mail.wiki.org wiki.org.uk"
	const from = "https://wiki.org/a,wiki.org wss://wiki.org:81" + others
	const to = "http://try.localhost:9704/a,try.localhost wss://try.localhost:81" + others
	app := appOf(&recipepb.Content{
		Env:   map[string]string{"A": from},
		Files: []*recipepb.File{{Content: []byte(from)}},
		Body:  []byte(`{"Command":["` + from + `"],"StaticEnvironment":{"A":"` + from + `"}}`),
	})
	ReplaceURLs(app, map[string]string{"web": "https://wiki.org/"}, map[string]string{"web": "http://try.localhost:9704/"})
	body := bodyOf(t, app)
	got := []string{app.Env["A"], app.Files[0].Content, body.Command[0], body.StaticEnvironment["A"]}
	if !slices.Equal(got, []string{to, to, to, to}) {
		t.Errorf("got %q", got)
	}
}

func TestAppsFromRecipesNeverWaitForEachOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c", "d"}
		mayHaveCycles := rapid.Bool().Draw(t, "cycles")
		var recipes []Opened
		edges := 0
		for _, name := range names {
			content := &recipepb.Content{Position: rapid.Uint32Max(3).Draw(t, "position")}
			for _, other := range rapid.SliceOfN(rapid.SampledFrom(names), 0, 3).Draw(t, "dependencies") {
				if mayHaveCycles || other < name {
					content.Dependencies = append(content.Dependencies, &recipepb.Dependency{App: other})
					edges++
				}
			}
			recipes = append(recipes, opened(name, content))
		}
		started := map[string]bool{}
		for _, app := range projectfile.StartOrder(Project(recipes, "live", "/empty").Apps) {
			for _, d := range app.Dependencies {
				edges--
				if !started[d.App] {
					t.Fatalf("%s waits for %s, which starts later", app.Name, d.App)
				}
			}
			started[app.Name] = true
		}
		if !mayHaveCycles && edges != 0 {
			t.Fatalf("%d dependencies are lost", edges)
		}
	})
}
