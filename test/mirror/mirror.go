// Package mirror publishes releases on loopback, with the script that "make release" uses.
package mirror

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/internal/releaselist"
	"waypoint/test/must"
)

// Key is an SSH key. Its zero value signs nothing.
type Key struct {
	Path   string
	Public string // see version.Key
}

// NewKey makes a key with ssh-keygen.
func NewKey(t *testing.T) Key {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	run(t, exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path))
	public, err := os.ReadFile(path + ".pub")
	must.NoError(t, err)
	return Key{path, strings.Fields(string(public))[1]}
}

// Mirror serves a directory with a folder such as v0.7.0 for each release, and the newest list beside them.
type Mirror struct {
	Dir, URL string
	Requests atomic.Int32

	t *testing.T
}

// New starts a mirror without releases.
func New(t *testing.T) *Mirror {
	m := &Mirror{Dir: t.TempDir(), t: t}
	files := http.FileServer(http.Dir(m.Dir))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.Requests.Add(1)
		files.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	m.URL = server.URL
	return m
}

// ListPath returns the file with the newest list.
func (m *Mirror) ListPath() string { return filepath.Join(m.Dir, releaselist.FileName) }

// Publish adds a release with one archive.
func (m *Mirror) Publish(release string, key Key, archive string, data []byte) {
	m.t.Helper()
	folder := filepath.Join(m.Dir, "v"+release)
	must.NoError(m.t, os.MkdirAll(folder, 0o700))
	must.NoError(m.t, os.WriteFile(filepath.Join(folder, archive), data, 0o600))

	module := run(m.t, exec.CommandContext(m.t.Context(), "go", "env", "GOMOD"))
	script := filepath.Join(filepath.Dir(module), "scripts", "index-release")
	index := exec.CommandContext(m.t.Context(), script, folder, release, m.URL+"/v"+release)
	index.Env = append(os.Environ(), "RELEASE_KEY="+key.Path)
	if _, err := os.Stat(m.ListPath()); err == nil {
		index.Env = append(index.Env, "EARLIER_LIST="+m.ListPath())
	}
	run(m.t, index)

	list, err := os.ReadFile(filepath.Join(folder, releaselist.FileName))
	must.NoError(m.t, err)
	must.NoError(m.t, os.WriteFile(m.ListPath(), list, 0o600))
}

func run(t *testing.T, command *exec.Cmd) string {
	t.Helper()
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
	return strings.TrimSpace(string(output))
}
