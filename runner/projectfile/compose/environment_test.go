package compose_test

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

func TestVariablesAndOptionalFilesMayComeAndGoAfterInit(t *testing.T) {
	dir := folder(t, files{"first.env": "FIRST=1\n", "compose.yaml": `
services:
  web:
    image: web
    ports: ["8080:80"]
    environment: [FROM_FILE, FROM_SHELL, NEVER]
    env_file: [{ path: first.env, required: false }, { path: later.env, required: false }]
`})
	draft, err := projectfile.FromCompose(dir, compose.Options{})
	must.NoError(t, err)
	write := func(name, text string) {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	write(projectfile.FileName, string(draft.Text))
	check := func(want map[string]string, environ ...string) {
		t.Helper()
		project := load(t, filepath.Join(dir, projectfile.FileName), projectfile.Options{Environ: environ})
		if got := deployed(t, project, "web").StaticEnvironment; !maps.Equal(got, want) {
			t.Errorf("the environment is %v, want %v, from\n%s", got, want, draft.Text)
		}
	}
	check(map[string]string{"FIRST": "1"})

	write(".env", "FROM_FILE=a\n")
	write("later.env", "LATER=c\n")
	must.NoError(t, os.Remove(filepath.Join(dir, "first.env")))
	check(map[string]string{"FROM_FILE": "a", "FROM_SHELL": "b", "LATER": "c"}, "FROM_SHELL=b")
}
