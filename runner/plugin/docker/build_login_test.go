package docker

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	web "github.com/google/go-containerregistry/pkg/registry"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/runner/plugin/registry"
	"waypoint/test/must"
)

func TestBuildLogsInForItsBaseImage(t *testing.T) {
	b := newFixture(t)
	open := web.New(web.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "shop" || password != "hunter2" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		open.ServeHTTP(w, r)
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	_, err := registry.Push{Engine: engine.Images{}}.Push(t.Context(), &plugin.PushRequest{
		Artifact: b.another().build("FROM busybox\n", nil), Output: io.Discard,
		Body: body[registry.PushBody](func(p *registry.PushBody) { p.Image, p.Username, p.Password = host+"/base", "shop", "hunter2" }),
	})
	must.NoError(t, err)

	own := filepath.Join(t.TempDir(), "config.json")
	const config = `{"credsStore": "missing"}` // as with Docker Desktop, where logins in the file do not count
	must.NoError(t, os.WriteFile(own, []byte(config), 0o600))
	t.Setenv("DOCKER_CONFIG", filepath.Dir(own))
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	auth := &dockerfile.Auth{Username: "shop", Password: "hunter2"}
	set := body[dockerfile.Body](func(body *dockerfile.Body) { body.Auth = auth })
	recipe := "FROM " + host + "/base\n"
	must.NoError(t, os.WriteFile(filepath.Join(b.app.Dir, "Dockerfile"), []byte(recipe), 0o600))
	if _, err := (dockerfile.Builder{}).Build(t.Context(), &plugin.BuildRequest{App: b.app, Body: set, Output: &b.output}); err == nil || !strings.Contains(b.output.String(), "without the hostname") {
		t.Errorf("without a hostname: %v\n%s", err, b.output.String())
	}
	auth.Hostname = host
	b.build(recipe, set)
	left, _ := filepath.Glob(filepath.Join(os.Getenv("XDG_STATE_HOME"), "waypoint", "tmp", "*", "config.json"))
	if text, err := os.ReadFile(own); err != nil || string(text) != config || len(left) > 0 {
		t.Errorf("the user's configuration is %s, %v; left are %v", text, err, left)
	}
}
