package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/runner/plugin"
	"waypoint/test/must"
)

const user, password = "builder", "correct horse"

// server is a registry that needs a password.
type server struct {
	host string

	mu       sync.Mutex
	requests []string // method and path
}

// TestMain keeps all requests on this machine: those to other addresses than loopback go to a proxy that refuses them.
func TestMain(m *testing.M) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusProxyAuthRequired) }))
	defer proxy.Close()
	for name, value := range map[string]string{"HTTP_PROXY": proxy.URL, "HTTPS_PROXY": proxy.URL, "NO_PROXY": "localhost", envLogins: ""} {
		if err := os.Setenv(name, value); err != nil {
			log.Fatal(err)
		}
	}
	m.Run()
}

// newHandler returns the library's registry, which needs no login.
func newHandler() http.Handler { return registry.New(registry.Logger(log.New(io.Discard, "", 0))) }

// serve starts a server at a loopback address, and returns that with the port. The library uses HTTP without being
// told only for 127.0.0.1, so others stand for the registries of a network. start is Start or StartTLS.
func serve(t *testing.T, addr string, start func(*httptest.Server), handler http.Handler) string {
	t.Helper()
	listener, err := net.Listen("tcp", addr+":0")
	must.NoError(t, err)
	web := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}}
	start(web)
	t.Cleanup(web.Close)
	return listener.Addr().String()
}

func newServer(t *testing.T) *server {
	t.Helper()
	s := &server{}
	handler := newHandler()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, p, _ := r.BasicAuth(); u != user || p != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, `{"errors":[{"code":"UNAUTHORIZED","message":"log in"}]}`, http.StatusUnauthorized)
			return
		}
		s.mu.Lock()
		s.requests = append(s.requests, r.Method+" "+r.URL.Path)
		s.mu.Unlock()
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(web.Close)
	s.host = strings.TrimPrefix(web.URL, "http://")
	return s
}

// count returns the number of requests that begin with a method and end with a suffix.
func (s *server) count(method, suffix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, request := range s.requests {
		if strings.HasPrefix(request, method+" ") && strings.HasSuffix(request, suffix) {
			n++
		}
	}
	return n
}

var login = remote.WithAuth(authn.FromConfig(authn.AuthConfig{Username: user, Password: password}))

// add puts an image with a command into the registry.
func (s *server) add(t *testing.T, repository string) v1.Image {
	t.Helper()
	made := newImage(t)
	must.NoError(t, remote.Write(s.tag(t, repository), made, login))
	return made
}

func (s *server) tag(t *testing.T, repository string) name.Tag {
	t.Helper()
	tag, err := name.NewTag(s.host + "/" + repository)
	must.NoError(t, err)
	return tag
}

// read returns an image in the registry.
func (s *server) read(t *testing.T, repository string) v1.Image {
	t.Helper()
	found, err := remote.Image(s.tag(t, repository), login)
	must.NoError(t, err)
	return found
}

func newImage(t *testing.T) v1.Image {
	t.Helper()
	made, err := random.Image(1000, 2)
	must.NoError(t, err)
	config, err := made.ConfigFile()
	must.NoError(t, err)
	config.OS, config.Architecture, config.Config = "linux", "amd64", v1.Config{Cmd: []string{"/app"}}
	made, err = mutate.ConfigFile(made, config)
	must.NoError(t, err)
	return made
}

func digestOf(t *testing.T, i v1.Image) string {
	t.Helper()
	digest, err := i.Digest()
	must.NoError(t, err)
	return digest.String()
}

// body is a fake body of the project file: a PullBody, RefBody or PushBody.
type body struct{ any }

func (b body) Decode(target any, _ map[string]map[string]string) error {
	text, err := json.Marshal(b.any)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, target)
}

// noLogins makes the Docker CLI's configuration empty and returns its directory.
func noLogins(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("HOME", t.TempDir())
	return dir
}

func entrypoint(t *testing.T) plugin.Binary {
	t.Helper()
	path := filepath.Join(t.TempDir(), "entrypoint")
	must.NoError(t, os.WriteFile(path, []byte("entrypoint"), 0o700))
	return func(string, string) (string, error) { return path, nil }
}

// engine is a fake engine with images by name.
type engine map[string]v1.Image

func (engine) RegistrySettings(context.Context) (Settings, error) { return Settings{}, nil }

func (e engine) Save(_ context.Context, image string) (io.ReadCloser, error) {
	found, ok := e[image]
	if !ok {
		return nil, os.ErrNotExist
	}
	var archive bytes.Buffer
	err := tarball.Write(name.MustParseReference("saved:1"), found, &archive)
	return io.NopCloser(&archive), err
}

func (e engine) Load(_ context.Context, archive io.Reader) error {
	content, err := io.ReadAll(archive)
	if err != nil {
		return err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	manifest, err := tarball.LoadManifest(open)
	if err != nil {
		return err
	}
	e[manifest[0].RepoTags[0]], err = tarball.Image(open, nil)
	return err
}

func (e engine) Tag(_ context.Context, image, additional string) error {
	found, ok := e[image]
	if !ok {
		return os.ErrNotExist
	}
	e[additional] = found
	return nil
}
