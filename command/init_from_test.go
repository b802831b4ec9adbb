package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/command/cli"
	"waypoint/test/must"
)

func TestInitFromATemplate(t *testing.T) {
	w := newInitEnv(t)
	dir := filepath.Dir(w.WriteFile("README", ""))
	source := filepath.Join(t.TempDir(), "notes.yaml")
	write := func(attribute string) {
		must.NoError(t, os.WriteFile(source, []byte("services:\n  web:\n    image: x\n    "+attribute), 0o600))
	}
	write("imge: y")
	w.Fails(cli.ExitFailure, "compose.yaml:4,5: ", "init", "-from="+source)
	write("env_file: " + source + ".env")
	must.NoError(t, os.WriteFile(source+".env", []byte("A=b"), 0o600))
	w.Fails(cli.ExitFailure, "which is outside of this directory", "init", "-from="+source)
	if left, _ := filepath.Glob(filepath.Join(dir, "*.*l")); len(left) > 0 {
		t.Fatalf("a refusal has left %q", left)
	}

	write("environment: [SERVICE_URL_WEB_3000, KEY=$SERVICE_PASSWORD_KEY]")
	stdout, _ := w.Succeeds("init", "-from="+source, "-name=shop")
	if !strings.Contains(stdout, "App web gets a URL, which leads to its port 3000") {
		t.Errorf("init says: %s", stdout)
	}
	w.Fails(cli.ExitFailure, "waypoint.hcl exists", "init", "-from="+source)
}

func TestATemplateDoesNotNameItsProject(t *testing.T) {
	w := newInitEnv(t)
	dir := filepath.Dir(w.WriteFile("compose.yaml", "name: taken\nservices:\n  web: {image: x}\n"))
	stdout, _ := w.Succeeds("init", "-from=.")
	if want := "project " + projectName(filepath.Base(dir)) + " with web"; !strings.Contains(stdout, want) {
		t.Errorf("init says %s, want %s", stdout, want)
	}
}

func TestAdviceForDatabasesKeepsTheTemplate(t *testing.T) {
	w := newInitEnv(t)
	dir := filepath.Dir(w.WriteFile("compose.yaml", `services:
  web: {image: x, environment: [SERVICE_URL_WEB_80, "KEY=${SERVICE_PASSWORD_KEY:-public}"]}
  db: {image: "postgres:17", environment: [POSTGRES_PASSWORD=$SERVICE_PASSWORD_DB]}`))
	stdout, _ := w.Succeeds("init", "-from=.", "-name=chosen")
	_, advice, _ := strings.Cut(stdout, `remove waypoint.hcl and run "waypoint `)
	advice, _, _ = strings.Cut(advice, `"`)
	path := filepath.Join(dir, "waypoint.hcl")
	must.NoError(t, os.Remove(path))
	w.Succeeds(strings.Fields(advice)...)
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	for part, want := range map[string]bool{`database "db"`: true, `"chosen"`: true, "public": false} {
		if strings.Contains(string(text), part) != want {
			t.Errorf("%q is wrong about %s:\n%s", advice, part, text)
		}
	}
}
