package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// Outside programs may import api, client, errs, protocol and version.
func TestProgramsOfAReleaseStillCompile(t *testing.T) {
	for _, record := range files(t, filepath.Join("testdata", "*", "go-api.gz")) {
		if out, err := goapi(t, "check", root, record); err != nil {
			t.Errorf("keep these names as the release had them: %v\n%s", err, out)
		}
	}
}

func TestARenamedFunctionIsIncompatible(t *testing.T) {
	module := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(module, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	write("go.mod", "module waypoint")
	for _, name := range []string{"api", "client", "errs", "protocol", "version"} {
		write(name+"/code.go", "package "+name+"; func New() {}")
	}
	record := filepath.Join(module, "go-api.gz")
	if out, err := goapi(t, "record", module, record); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	write("client/code.go", "package client; func Connect() {}")
	if out, err := goapi(t, "check", module, record); err == nil || !strings.Contains(out, "client.New: removed") {
		t.Errorf("the check ended with %v, and printed:\n%s", err, out)
	}
}

// goapi runs scripts/tools/goapi, and returns what it prints.
func goapi(t *testing.T, action, module, record string) (string, error) {
	t.Helper()
	module, err := filepath.Abs(module)
	must.NoError(t, err)
	record, err = filepath.Abs(record)
	must.NoError(t, err)
	tools := filepath.Join(root, "scripts", "tools")
	cmd := exec.CommandContext(t.Context(), "go", "run", "-C", tools, "./goapi", action, module, record)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // the build of the programs has compiled these packages without cgo
	out, err := cmd.CombinedOutput()
	return string(out), err
}
