package registry

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// configured is a fake engine with settings.
type configured struct {
	engine
	Settings
	err error
}

func (c configured) RegistrySettings(context.Context) (Settings, error) { return c.Settings, c.err }

func built() *plugin.Artifact { return &plugin.Artifact{Image: &plugin.Image{Name: "web:1"}} }

func TestInsecureIsRememberedForPulls(t *testing.T) {
	noLogins(t)
	for remedy, start := range map[string]func(*httptest.Server){"without TLS": (*httptest.Server).Start, "trust the certificate": (*httptest.Server).StartTLS} {
		image := serve(t, "127.0.0.2", start, newHandler()) + "/web"
		e := engine{"web:1": newImage(t)}
		if _, err := push(t, e, built(), PushBody{Image: image}); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("without insecure: %v", err)
		}
		pushed, err := push(t, e, built(), PushBody{Image: image, Insecure: true})
		must.NoError(t, err)
		for _, made := range []*plugin.Artifact{pushed, pull(t, PullBody{Image: image, Insecure: true})} {
			// A later job has only the record.
			recorded := &plugin.Artifact{Image: &plugin.Image{Name: made.Image.Name, Digest: made.Image.Digest, Pushed: true}, Values: made.Values}
			_, err := Push{}.Share(t.Context(), &plugin.PushRequest{Artifact: recorded, Output: io.Discard}, "v1")
			must.NoError(t, err)
		}
	}
}

func TestInsecureRegistriesOfTheEngineCount(t *testing.T) {
	noLogins(t)
	host := serve(t, "127.0.0.2", (*httptest.Server).Start, newHandler())
	loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	for _, c := range []struct {
		settings Settings
		works    bool
	}{
		{Settings{InsecureHosts: []string{host}}, true},
		{Settings{InsecureNetworks: loopback}, true},
		{Settings{InsecureHosts: []string{"127.0.0.2:1"}, InsecureNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, false},
	} {
		e := configured{engine: engine{"web:1": newImage(t)}, Settings: c.settings}
		_, pushed := Push{Engine: e}.Push(t.Context(), &plugin.PushRequest{Body: body{PushBody{Image: host + "/web"}}, Artifact: built(), Output: io.Discard})
		_, pulled := Pull{Engine: e}.Build(t.Context(), &plugin.BuildRequest{Body: body{PullBody{Image: host + "/web"}}})
		if (pushed == nil) != c.works || (pulled == nil) != c.works {
			t.Errorf("%+v: push: %v; pull: %v", c.settings, pushed, pulled)
		}
	}
	if (Settings{InsecureNetworks: loopback}).insecure(t.Context(), "localhost:5000") {
		t.Error("a name is insecure because it resolves to loopback")
	}
}

func TestMirrorsOfTheEngineAreAskedFirst(t *testing.T) {
	noLogins(t)
	handler, base := newHandler(), newImage(t)
	tag, err := name.NewTag(serve(t, "127.0.0.1", (*httptest.Server).Start, handler) + "/library/base:1")
	must.NoError(t, err)
	must.NoError(t, remote.Write(tag, base))
	empty := newServer(t) // and would take the login for Docker Hub
	mirror := serve(t, "127.0.0.2", (*httptest.Server).Start, http.StripPrefix("/hub", handler))
	e := configured{Settings: Settings{Mirrors: []string{"http://" + empty.host + "/", "http://" + mirror + "/hub/"}}}
	find := func(e configured, image string) (*plugin.Artifact, error) {
		return Pull{Engine: e}.Build(t.Context(), &plugin.BuildRequest{Body: body{PullBody{Image: image, Username: user, Password: password}}})
	}
	made, err := find(e, "base:1")
	must.NoError(t, err)
	if made.Image.Name != "base:1" || made.Image.Digest != digestOf(t, base) {
		t.Errorf("found %+v", made.Image)
	}
	_, err = Push{Engine: e}.Share(t.Context(), &plugin.PushRequest{Artifact: made, Output: io.Discard}, "v1")
	must.NoError(t, err)
	whole, err := Image(t.Context(), e, "files", "docker.io/base:1", v1.Platform{})
	must.NoError(t, err)
	must.NoError(t, validate.Image(whole))
	if n := empty.count("GET", ""); n > 0 {
		t.Errorf("a mirror got the login for Docker Hub %d times", n)
	}
	const hub = "https://index.docker.io/v2/" // see TestMain
	if _, err = find(e, "base:2"); err == nil || !strings.Contains(err.Error(), hub) || !strings.Contains(err.Error(), "mirror "+mirror+": GET") {
		t.Errorf("no mirror has it: %v", err)
	}
	if _, err = find(configured{err: errors.New("no engine")}, "base:1"); err == nil || !strings.Contains(err.Error(), hub) {
		t.Errorf("without an engine: %v", err)
	}
	if _, err = find(e, "registry.example.com/library/base:1"); err == nil || strings.Contains(err.Error(), "mirror") {
		t.Errorf("another registry: %v", err)
	}
}

func TestLoginsInTheEnvironment(t *testing.T) {
	s := newServer(t)
	pair := `{"auth":"` + base64.StdEncoding.EncodeToString([]byte(user+":"+password)) + `"}`
	wrong := `{"username":"x","password":"wrong secret"}`
	auths := func(key, login string) string { return `{"auths":{"` + key + `":` + login + `}}` }
	for name, c := range map[string]struct{ env, file, fails string }{
		"without a file":       {env: auths(s.host, pair)},
		"URL and password":     {env: auths("https://"+s.host+"/v2/", `{"username":"`+user+`","password":"`+password+`"}`)},
		"before the file":      {env: auths(s.host, pair), file: auths(s.host, wrong)},
		"another registry":     {env: auths("registry.example.com", pair), fails: "docker login " + s.host},
		"file for the others":  {env: auths("registry.example.com", pair), file: auths(s.host, pair)},
		"wrong":                {env: auths(s.host, wrong), fails: "check the login in DOCKER_AUTH_CONFIG"},
		"malformed":            {env: "wrong secret", fails: "DOCKER_AUTH_CONFIG is ignored"},
		"malformed, with file": {env: "{", file: auths(s.host, pair)},
	} {
		t.Run(name, func(t *testing.T) {
			if dir := noLogins(t); c.file != "" {
				must.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(c.file), 0o600))
			}
			t.Setenv(envLogins, c.env)
			made, err := push(t, engine{"web:1": newImage(t)}, built(), PushBody{Image: s.host + "/web"})
			if c.fails != "" {
				if err == nil || !strings.Contains(err.Error(), c.fails) || strings.Contains(err.Error(), "secret") {
					t.Error(err)
				}
				return
			}
			must.NoError(t, err)
			encoded, err := EngineLogin(made.Image.Name, made)
			must.NoError(t, err)
			if got, err := decodeLogin(encoded); err != nil || got.Password != password {
				t.Errorf("the engine gets %+v, %v", got, err)
			}
		})
	}
	noLogins(t)
	for _, key := range []string{"docker.io", "https://index.docker.io/v1/"} {
		t.Setenv(envLogins, auths(key, pair))
		if got, err := commandLineLogin("nginx"); err != nil || got.Password != password {
			t.Errorf("%s: %+v, %v", key, got, err)
		}
	}
}
