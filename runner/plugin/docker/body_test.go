package docker

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestInvalidBodies(t *testing.T) {
	zero := 0
	for want, invalid := range map[string]Body{
		"replicas":                 {Replicas: &zero},
		"service_port":             {ServicePort: 70000},
		"restart":                  {Restart: "sometimes"},
		"move it to binds":         {Volumes: []string{"/srv:/data"}},
		`not of the form "source:`: {Binds: []string{"/srv"}},
		"absolute path":            {Binds: []string{"conf:/conf"}},
		"scratch_path":             {ScratchPath: []string{"tmp"}},
		"cpu must be":              {Resources: map[string]string{"cpu": "many"}},
		"memory must be":           {Resources: map[string]string{"memory": "-1"}},
		`not "disk"`:               {Resources: map[string]string{"disk": "1GB"}},
		"PORT must be":             {StaticEnvironment: map[string]string{"PORT": "http"}},
		"name of a variable":       {StaticEnvironment: map[string]string{"a=b": "c"}},
	} {
		req := &plugin.DeployRequest{Artifact: &plugin.Artifact{}, Body: body[Body](func(b *Body) { *b = invalid })}
		req.App.Temporary = true
		if _, err := decodeBody(req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: error is %v, want %q", invalid, err, want)
		}
	}
}

func TestScratchPathIsInMemory(t *testing.T) {
	mounts, err := (&Body{ScratchPath: []string{"/tmp"}}).spec().Mounts(plugin.App{})
	if err != nil || len(mounts) != 1 || mounts[0].Type != mount.TypeTmpfs || mounts[0].Target != "/tmp" {
		t.Errorf("mounts are %+v, %v", mounts, err)
	}
}

func TestPort(t *testing.T) {
	near, far := []string{"127.0.0.1:1", "[::1]:1", "localhost:1"}, []string{"127.0.0.1:1", "10.0.0.1:1"}
	for name, test := range map[string]struct {
		servers  []string
		url      int
		set      func(*Body)
		want     string
		refused  string
		disabled bool
		image    plugin.ImagePorts
		taken    bool
	}{
		"default":                    {servers: far, want: "PORT=3000"},
		"url":                        {servers: far, url: 80, want: "PORT=80"},
		"service_port":               {servers: far, url: 80, set: func(b *Body) { b.ServicePort = 81 }, want: "PORT=81"},
		"environment":                {servers: far, set: func(b *Body) { b.StaticEnvironment = map[string]string{"PORT": "82"} }, want: "PORT=82"},
		"loopback":                   {servers: near, set: replicas(3), want: "PORT"},
		"loopback, fixed":            {servers: near, url: 80, want: "PORT=80"},
		"loopback, fixed, several":   {servers: near, url: 80, set: replicas(3), want: envRelay + "=" + relayDir},
		"loopback, networks":         {servers: near, set: func(b *Body) { b.Networks = []string{"db"} }, want: envRelay + "=" + relayDir},
		"loopback, fixed, taken":     {servers: near, url: 80, taken: true, want: envRelay + "=" + relayDir},
		"loopback, exposed":          {servers: near, image: plugin.ImagePorts{Exposed: 80}, want: plugin.EnvOtherPorts + "=80,3000"},
		"exposed":                    {servers: far, image: plugin.ImagePorts{Exposed: 80}, want: plugin.EnvOtherPorts + "=80"},
		"PORT of the image":          {servers: far, image: plugin.ImagePorts{Env: 8080}, want: "PORT=8080"},
		"3000 stays open":            {servers: far, image: plugin.ImagePorts{Env: 8080}, want: plugin.EnvForwardPort + "=3000"},
		"loopback, no entrypoint":    {servers: near, disabled: true, set: replicas(3), want: "PORT=3000"},
		"no command in image either": {servers: far, refused: "set command"},
	} {
		req := &plugin.DeployRequest{
			Artifact: &plugin.Artifact{}, Port: test.url, Body: body[Body](test.set),
			Entrypoint: plugin.Entrypoint{ServerAddrs: test.servers, Binary: func(string, string) (string, error) { return "", nil }},
		}
		if test.disabled {
			req.Entrypoint.Binary = nil
		}
		decoded, err := decodeBody(req)
		must.NoError(t, err)
		command := []string{"app"}
		if test.refused == "set command" {
			command = nil
		}
		l, err := newLaunch(req, decoded, imageSettings{command: command, ports: test.image}, test.taken)
		switch {
		case test.refused != "":
			if err == nil || !strings.Contains(err.Error(), test.refused) {
				t.Errorf("%s: error is %v, want %q", name, err, test.refused)
			}
		case err != nil:
			t.Errorf("%s: %v", name, err)
		case !slices.Contains(l.env, test.want):
			t.Errorf("%s: environment is %q, want %q", name, l.env, test.want)
		}
	}
}

func TestPortOnDemand(t *testing.T) {
	for _, c := range []struct {
		command, check string
		env            map[string]string
		ofImage        int
		want           string
	}{
		{command: "serve --db $DB_PORT $PORTAL"},
		{command: "serve -p ${PORT:-3000}", want: "PORT=80"},
		{command: "listen(process.env.PORT)", want: "PORT=80"},
		{command: "serve -p $PORT", ofImage: 3000},
		{check: "nc -z localhost $PORT", want: "PORT=80"},
		{env: map[string]string{"FLAGS": "-p $PORT"}, want: "PORT=80"},
		{env: map[string]string{"PORT": ""}, want: "PORT=80"},
		{env: map[string]string{"PORT": ":3000"}, want: "PORT=:3000"},
	} {
		req := &plugin.DeployRequest{Entrypoint: plugin.Entrypoint{
			HealthCommand: []string{c.check}, Binary: func(string, string) (string, error) { return "", nil },
		}}
		b := &Body{PortOnDemand: true, StaticEnvironment: c.env}
		must.NoError(t, b.complete(req.App, 80))
		l, err := newLaunch(req, b, imageSettings{command: []string{c.command}, ports: plugin.ImagePorts{Env: c.ofImage}}, false)
		must.NoError(t, err)
		got := slices.DeleteFunc(slices.Clone(l.env), func(entry string) bool { return !strings.HasPrefix(entry, "PORT") })
		if strings.Join(got, " ") != c.want || slices.Contains(l.env, envAppPort+"=80") == (c.want == "PORT=80") {
			t.Errorf("%+v: the environment is %q", c, l.env)
		}
	}
}
