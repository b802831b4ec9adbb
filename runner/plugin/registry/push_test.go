package registry

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/test/must"
)

func pull(t *testing.T, b PullBody) *plugin.Artifact {
	t.Helper()
	made, err := Pull{}.Build(context.Background(), &plugin.BuildRequest{Body: body{b}, Output: io.Discard})
	must.NoError(t, err)
	return made
}

func push(t *testing.T, e engine, made *plugin.Artifact, b PushBody) (*plugin.Artifact, error) {
	t.Helper()
	return Push{Engine: e}.Push(context.Background(), &plugin.PushRequest{
		Body: body{b}, Artifact: made, Entrypoint: entrypoint(t), Output: io.Discard,
	})
}

func TestImageOfARegistryGetsTheEntrypointWithoutReadingItsLayers(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	old := s.add(t, "base:1")
	made := pull(t, PullBody{Image: s.host + "/base", Tag: "1", Username: user, Password: password})
	if made.Image.Digest != digestOf(t, old) || !made.Image.Pushed || made.Image.Entrypoint || made.Values["tag"] != "1" {
		t.Errorf("pulled %+v", made)
	}
	pushed, err := push(t, nil, made, PushBody{Image: s.host + "/shop/web", Tag: "2", Username: user, Password: password})
	must.NoError(t, err)
	found := s.read(t, "shop/web:2")
	if starts, err := image.Starts(found); !starts || err != nil {
		t.Errorf("starts the entrypoint: %v, %v", starts, err)
	}
	want := plugin.Image{Name: s.host + "/shop/web:2", Digest: digestOf(t, found), Pushed: true, Entrypoint: true}
	if *pushed.Image != want || pushed.HostBound || pushed.Values["image"] != s.host+"/shop/web" || pushed.Values["tag"] != "2" {
		t.Errorf("pushed %+v, %+v", pushed.Image, pushed)
	}
	layers, err := old.Layers()
	must.NoError(t, err)
	for _, l := range layers {
		digest, err := l.Digest()
		must.NoError(t, err)
		if n := s.count("GET", digest.String()); n != 0 {
			t.Errorf("layer %s was read %d times", digest, n)
		}
	}
	if again := pull(t, PullBody{Image: pushed.Image.Name, Username: user, Password: password}); !again.Image.Entrypoint {
		t.Error("the entrypoint was not found in the image")
	}
}

func TestImageIsCopiedBetweenRegistries(t *testing.T) {
	noLogins(t)
	from, to := newServer(t), newServer(t)
	old := from.add(t, "base:1")
	made := pull(t, PullBody{Image: from.host + "/base:1", Auth: &Auth{Username: user, Password: password}})
	pushed, err := Push{}.Push(context.Background(), &plugin.PushRequest{
		Body: body{PushBody{Image: to.host + "/web", Auth: &Auth{Username: user, Password: password}}}, Artifact: made, Output: io.Discard,
	})
	must.NoError(t, err)
	if got := digestOf(t, to.read(t, "web:latest")); got != digestOf(t, old) || pushed.Image.Digest != got || pushed.Image.Entrypoint {
		t.Errorf("without an entrypoint the image changed, or %+v is wrong", pushed.Image)
	}
}

func TestLogins(t *testing.T) {
	s := newServer(t)
	pair := base64.StdEncoding.EncodeToString([]byte(user + ":" + password))
	config := `{"username":"` + user + `","password":"` + password + `"}`
	for name, c := range map[string]struct {
		body   PushBody
		config string // of the Docker CLI
	}{
		"password":                 {body: PushBody{Username: user, Password: password}},
		"auth block":               {body: PushBody{Auth: &Auth{Username: user, Password: password, Hostname: s.host}}},
		"auth in the auth block":   {body: PushBody{Auth: &Auth{Auth: pair}}},
		"encoded_auth":             {body: PushBody{EncodedAuth: base64.StdEncoding.EncodeToString([]byte(config))}},
		"encoded_auth for URLs":    {body: PushBody{EncodedAuth: base64.RawURLEncoding.EncodeToString([]byte(config)) + "\n"}},
		"docker login":             {config: `{"auths":{"` + s.host + `":{"auth":"` + pair + `"}}}`},
		"credential helper":        {config: `{"credHelpers":{"` + s.host + `":"test"}}`},
		"credential store for all": {config: `{"credsStore":"test"}`},
	} {
		t.Run(name, func(t *testing.T) {
			must.NoError(t, os.WriteFile(filepath.Join(noLogins(t), "config.json"), []byte(c.config), 0o600))
			helper := fmt.Sprintf("#!/bin/sh\ncat >/dev/null; echo '{\"ServerURL\":\"x\",\"Username\":%q,\"Secret\":%q}'\n", user, password)
			bin := t.TempDir()
			must.NoError(t, os.WriteFile(filepath.Join(bin, "docker-credential-test"), []byte(helper), 0o700))
			t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
			c.body.Image = s.host + "/web"
			_, err := push(t, engine{"web:1": newImage(t)}, &plugin.Artifact{Image: &plugin.Image{Name: "web:1"}}, c.body)
			must.NoError(t, err)
		})
	}
}

func TestSecretsAreNeitherInErrorsNorInArtifacts(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	for _, b := range []PushBody{
		{Username: user, Password: "wrong secret"},
		{EncodedAuth: base64.StdEncoding.EncodeToString([]byte(`{"username":"x","password":"wrong secret"}`))},
		{EncodedAuth: "wrong secret"},
	} {
		b.Image = s.host + "/web"
		_, err := push(t, engine{"web:1": newImage(t)}, &plugin.Artifact{Values: map[string]string{"name": "web:1"}}, b)
		if !errs.Is(err, errs.Invalid) || strings.Contains(err.Error(), "secret") || b.EncodedAuth != "" && strings.Contains(err.Error(), b.EncodedAuth) {
			t.Errorf("%+v: %v", b, err)
		}
	}
	_, err := push(t, engine{"web:1": newImage(t)}, &plugin.Artifact{Image: &plugin.Image{Name: "web:1"}}, PushBody{Image: s.host + "/web"})
	if err == nil || !strings.Contains(err.Error(), "docker login "+s.host) {
		t.Errorf("without a login: %v", err)
	}
	made, err := push(t, engine{"web:1": newImage(t)}, &plugin.Artifact{Image: &plugin.Image{Name: "web:1"}},
		PushBody{Image: s.host + "/web", Username: user, Password: password})
	must.NoError(t, err)
	if text := fmt.Sprintf("%+v %+v", made, made.Image); strings.Contains(text, password) || made.Image.Login != "" {
		t.Errorf("artifact is %s", text)
	}
}

func TestArchiveIsPushed(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	path := filepath.Join(t.TempDir(), "image.tar")
	must.NoError(t, tarball.WriteToFile(path, name.MustParseReference("web:1"), newImage(t)))
	made := &plugin.Artifact{HostBound: true, Image: &plugin.Image{Name: "web:1"}, Values: map[string]string{"archive": path}}
	pushed, err := push(t, nil, made, PushBody{Image: s.host + "/web", Username: user, Password: password})
	must.NoError(t, err)
	again, err := push(t, nil, made, PushBody{Image: s.host + "/web", Username: user, Password: password})
	must.NoError(t, err)
	if pushed.Image.Digest != digestOf(t, s.read(t, "web")) || again.Image.Digest != pushed.Image.Digest || pushed.HostBound {
		t.Errorf("pushed %+v, then %+v", pushed.Image, again.Image)
	}
}

func TestLocalImagesOnlyGetAName(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	remote := s.add(t, "base:1")
	path := filepath.Join(t.TempDir(), "image.tar")
	must.NoError(t, tarball.WriteToFile(path, name.MustParseReference("web:1"), newImage(t)))
	built := newImage(t)
	pulled := pull(t, PullBody{Image: s.host + "/base:1", Username: user, Password: password})
	for name, c := range map[string]struct {
		made *plugin.Artifact
		want v1.Image
	}{
		"built":   {&plugin.Artifact{Image: &plugin.Image{Name: "built:1"}}, built},
		"archive": {&plugin.Artifact{Image: &plugin.Image{Name: "web:1"}, Values: map[string]string{"archive": path}}, nil},
		"pulled":  {pulled, remote},
	} {
		e := engine{"built:1": built}
		before := s.count("PUT", "")
		made, err := push(t, e, c.made, PushBody{Image: "shop/web", Tag: "dev", Local: true})
		must.NoError(t, err)
		if made.Image.Name != "shop/web:dev" || made.Image.Pushed || made.Image.Entrypoint || !made.HostBound {
			t.Errorf("%s: artifact is %+v", name, made.Image)
		}
		got := e["shop/web:dev"]
		if got == nil {
			t.Fatalf("%s: no image in the engine, but %v", name, e)
		}
		if c.want != nil && !slices.Equal(layersOf(t, got), layersOf(t, c.want)) {
			t.Errorf("%s: another image", name)
		}
		if s.count("PUT", "") != before {
			t.Errorf("%s: something was pushed", name)
		}
	}
}

func layersOf(t *testing.T, i v1.Image) []v1.Hash {
	t.Helper()
	config, err := i.ConfigFile()
	must.NoError(t, err)
	return config.RootFS.DiffIDs
}

func TestWhatCannotBePushed(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	for name, c := range map[string]struct {
		made *plugin.Artifact
		body PushBody
		want string
	}{
		"no image":         {&plugin.Artifact{Description: "/app/bin"}, PushBody{Image: "web"}, "/app/bin, not a container image"},
		"invalid name":     {&plugin.Artifact{}, PushBody{Image: "http://web"}, "URL scheme"},
		"two tags":         {&plugin.Artifact{}, PushBody{Image: "web:1", Tag: "2"}, "web:1:2"},
		"digest":           {&plugin.Artifact{}, PushBody{Image: "web@sha256:" + strings.Repeat("0", 64)}, "cannot be pushed to a digest"},
		"not in registry":  {&plugin.Artifact{Image: &plugin.Image{Name: s.host + "/none:1", Pushed: true, Login: encode(t)}}, PushBody{Image: "web"}, "not found"},
		"not in engine":    {&plugin.Artifact{Image: &plugin.Image{Name: "none:1"}}, PushBody{Image: "web"}, "file does not exist"},
		"removed archive":  {&plugin.Artifact{Values: map[string]string{"archive": "/none.tar"}}, PushBody{Image: "web"}, "/none.tar"},
		"malformed secret": {&plugin.Artifact{Image: &plugin.Image{Name: "web:1"}}, PushBody{Image: "web", EncodedAuth: "e30x"}, "encoded_auth must be"},
	} {
		if _, err := push(t, engine{"web:1": newImage(t)}, c.made, c.body); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func encode(t *testing.T) string {
	t.Helper()
	text, err := encodeLogin(user, password, "", nil)
	must.NoError(t, err)
	return text
}

func TestSharedImageStaysWhereAllMachinesReachIt(t *testing.T) {
	noLogins(t)
	s := newServer(t)
	pushed, err := push(t, engine{"web:1": newImage(t)}, &plugin.Artifact{Image: &plugin.Image{Name: "web:1"}},
		PushBody{Image: s.host + "/web", Username: user, Password: password})
	must.NoError(t, err)
	pushed.Image.Login = encode(t)
	shared, err := Push{}.Share(t.Context(), &plugin.PushRequest{Artifact: pushed, Entrypoint: entrypoint(t), Output: io.Discard}, "v1")
	must.NoError(t, err)
	if shared.Artifact != pushed || !slices.Equal(shared.Entrypoint, []string{image.EntrypointPath}) || !slices.Equal(shared.Command, []string{"/app"}) {
		t.Errorf("shared %+v", shared)
	}
}

// The engine that pulls an image logs in like the project file, but never to another registry.
func TestLoginForEngines(t *testing.T) {
	noLogins(t)
	made := &plugin.Artifact{Image: &plugin.Image{Name: "registry.example.com/shop/web:1", Pushed: true}}
	const image = "registry.example.com/shop/web"
	for _, test := range []struct {
		from plugin.Authenticator
		body any
		want string
	}{
		{Push{}, PushBody{Image: image, Username: user, Password: password}, user},
		{Pull{}, PullBody{Image: image + ":2", Auth: &Auth{Username: user, Password: password}}, user},
		{Pull{}, PullBody{Image: "other.example.com/shop/web", Username: user, Password: password}, ""},
		{Push{}, PushBody{Image: image}, ""},
	} {
		login, err := test.from.Login(body{test.body}, made)
		must.NoError(t, err)
		made.Image.Login = login
		encoded, err := EngineLogin(made.Image.Name, made)
		must.NoError(t, err)
		text, err := base64.URLEncoding.DecodeString(encoded)
		must.NoError(t, err)
		var got struct{ Username, Password string }
		must.NoError(t, json.Unmarshal(text, &got))
		if got.Username != test.want || (got.Password == password) != (test.want != "") {
			t.Errorf("%+v results in %s", test.body, text)
		}
	}
}

func TestALimitedTokenNamesNoImageInTheEngine(t *testing.T) {
	e := engine{"built:1": newImage(t)}
	_, err := Push{Engine: e}.Push(t.Context(), &plugin.PushRequest{
		App:      plugin.App{Project: "shop", Forbidden: []string{allowance.RunnerUser}},
		Body:     body{PushBody{Image: "postgres:17", Local: true}},
		Artifact: &plugin.Artifact{Image: &plugin.Image{Name: "built:1"}},
	})
	if err == nil || len(e) != 1 {
		t.Errorf("the error is %v, and the engine has %v", err, e)
	}
}
