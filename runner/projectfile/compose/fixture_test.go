package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/internal/hclfile"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

type files = map[string]string

// folder returns a directory named "shop" with these files.
func folder(t testing.TB, all files) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "shop")
	for name, text := range all {
		must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func load(t *testing.T, path string, options projectfile.Options) *projectfile.Project {
	t.Helper()
	project, err := projectfile.LoadProject(path, options)
	must.NoError(t, err)
	t.Cleanup(func() { project.Close() })
	return project
}

// bothWays calls check with what "up" makes of the files, and with the project file that "init" writes. It returns that.
func bothWays(t *testing.T, all files, shell map[string]string, check func(*testing.T, *projectfile.Project)) string {
	t.Helper()
	dir := folder(t, all)
	t.Run("up", func(t *testing.T) { check(t, load(t, dir, projectfile.Options{Given: shell})) })
	draft, err := projectfile.FromCompose(dir, compose.Options{Values: shell})
	must.NoError(t, err)
	text := draft.Text
	path := filepath.Join(dir, projectfile.FileName)
	must.NoError(t, os.WriteFile(path, text, 0o600))
	var environ []string
	for name, value := range shell {
		environ = append(environ, name+"="+value)
	}
	if !t.Run("init", func(t *testing.T) { check(t, load(t, path, projectfile.Options{Environ: environ})) }) {
		t.Logf("%s", text)
	}
	return string(text)
}

func deployed(t *testing.T, project *projectfile.Project, app string) *docker.Body {
	t.Helper()
	body := &docker.Body{}
	must.NoError(t, project.App(app).Deploy.Use.Decode(body, nil))
	return body
}

// said returns all that a job would print about the files, with "refused" or "warning" before each line.
func said(t *testing.T, dir string, options projectfile.Options) string {
	t.Helper()
	project, err := projectfile.LoadProject(dir, options)
	if err != nil {
		return "refused " + err.Error()
	}
	defer project.Close()
	var lines []string
	for _, app := range project.Apps {
		for _, m := range app.Unsupported {
			lines = append(lines, "refused "+hclfile.Mistakes{m}.Error())
		}
	}
	for _, m := range project.Warnings {
		lines = append(lines, "warning "+hclfile.Mistakes{m}.Error())
	}
	return strings.Join(lines, "\n")
}
