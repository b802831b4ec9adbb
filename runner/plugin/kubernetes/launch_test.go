package kubernetes

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// withEntrypoint makes a request one for an image that was pushed with the entrypoint.
func withEntrypoint(req *plugin.DeployRequest) {
	req.Artifact.Image.Entrypoint = true
	req.Entrypoint = plugin.Entrypoint{
		Binary: func(string, string) (string, error) { return "", nil }, ServerAddrs: []string{"10.0.0.1:9701"}, Token: "t0ken",
	}
}

func TestBodies(t *testing.T) {
	c := useCluster(t)
	for text, want := range map[string]string{
		``:                                     `"ports":[{"containerPort":3000,"protocol":"TCP"}]`,
		`service_port = 80`:                    `"env":[{"name":"PORT","value":"80"}`,
		`static_environment = { PORT = "81" }`: `"env":[{"name":"PORT","value":"81"}`,
		"pod {\ncontainer {\nport {\nname = \"http\"\nport = 82\n}\n}\n}":                                    `"env":[{"name":"PORT","value":"82"}`,
		"pod {\ncontainer {\ncommand = [\"web\"]\n}\n}":                                                      `"command":["/.waypoint/waypoint-entrypoint","web"]`,
		"pod {\ncontainer {\nargs = [\"-v\"]\n}\n}":                                                          `"args":["-v"]`,
		"pod {\nsecurity_context {\nrun_as_user = 1000\n}\n}":                                                `"securityContext":{"runAsUser":1000}`,
		"cpu {\nrequest = \"250m\"\n}\nresources = { limits_memory = \"1Gi\" }":                              `"resources":{"limits":{"memory":"1Gi"},"requests":{"cpu":"250m"}}`,
		"pod {\ncontainer {\nport {\nname = \"dns\"\nport = 53\nprotocol = \"udp\"\nhost_port = 53\n}\n}\n}": `"ports":[{"name":"dns","containerPort":53,"protocol":"UDP","hostPort":53}]`,
		`image_secret = "login"`:                      `"imagePullSecrets":[{"name":"login"}]`,
		`probe_path = "/"`:                            `"httpGet":{"path":"/","port":3000}`,
		"probe_path = \"/\"\nprobe {\ntimeout = 9\n}": `"timeoutSeconds":9`,
		`labels = { team = "a" }`:                     `"team":"a"`,
		`annotations = { "example.com/a" = "b" }`:     `"annotations":{"example.com/a":"b"}`,

		"pod {\nsecurity_context {\nrun_as_group = 5\n}\n}":                `"securityContext":{"runAsGroup":5}`,
		"scratch_path = [\"/run\"]\npod {\nsidecar {\nimage = \"a\"\n}\n}": `"volumeMounts":[{"mountPath":"/run","name":"scratch-1"}]}],"volumes":[{"emptyDir":{},"name":"scratch-1"}]`,
	} {
		req, _ := request(t, 3, text)
		withEntrypoint(req)
		l, err := newLaunch(req)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		made, err := json.Marshal(l.deployment())
		if err != nil || !strings.Contains(string(made), want) {
			t.Errorf("%s: made %s, %v; want %s", text, made, err, want)
		}
		if err := c.admin.validate(t.Context(), deployments, l.deployment()); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestInvalidBodies(t *testing.T) {
	for text, want := range map[string]string{
		`replicas = 0`:                           "replicas must be",
		`service_port = 70000`:                   "service_port must be",
		`static_environment = { PORT = "http" }`: "PORT must be",
		`resources = { cpu = "1" }`:              "requests_cpu",
		`resources = { limits_cpu = "many" }`:    "must be a quantity",
		"autoscale {\nmax_replicas = 0\n}":       "max_replicas must be",
		"pod {\nsidecar {\nimage = \"a\"\ncontainer {\nprobe_path = \"/\"\n}\n}\n}":                                     "add a port block",
		"pod {\nsidecar {\nimage = \"a\"\ncontainer {\nport {\nname = \"a\"\nport = 1\nprotocol = \"http\"\n}\n}\n}\n}": "protocol must be",
	} {
		req, _ := request(t, 1, text)
		if _, err := newLaunch(req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error is %v, want %q", text, err, want)
		}
	}
	req, _ := request(t, 1, "")
	req.Artifact = &plugin.Artifact{Description: "bin/web"}
	if _, err := newLaunch(req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "bin/web, not a container image") {
		t.Errorf("error is %v", err)
	}
}

func secretData(t *testing.T, c *testCluster, name string) map[string][]byte {
	t.Helper()
	var secret corev1.Secret
	must.NoError(t, json.Unmarshal([]byte(c.get(t, secrets, name)), &secret))
	return secret.Data
}

func TestEnvironmentIsInTheSecret(t *testing.T) {
	c := useCluster(t)
	req, _ := request(t, 1, `static_environment = { PASSWORD = "hunter2" }`)
	withEntrypoint(req)
	plan, d := run(t, req)
	if !plan.Entrypoint {
		t.Error("the plan has no entrypoint")
	}
	name := objectName(d)
	secret := secretData(t, c, name)
	for variable, want := range map[string]string{"PASSWORD": "hunter2", "WAYPOINT_ENTRYPOINT_TOKEN": "t0ken", "WAYPOINT_SERVER_ADDR": "10.0.0.1:9701"} {
		if got := string(secret[variable]); got != want {
			t.Errorf("%s is %q, want %q", variable, got, want)
		}
	}
	if text := c.get(t, deployments, name); text == "" || strings.Contains(text, "hunter2") || strings.Contains(text, "t0ken") {
		t.Errorf("the Deployment is %q", text)
	}

	req.Entrypoint.ServerAddrs = []string{"127.0.0.1:9701"}
	if _, err := (Platform{}).Deploy(t.Context(), req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "-addr=") {
		t.Errorf("with loopback addresses: error is %v", err)
	}
}

const withSidecars = `
static_environment = { WHO = "app" }
pod {
	sidecar {
		image = "proxy:1"
		container {
			name = "proxy"
			port {
				name = "http"
				port = 8080
			}
			probe_path         = "/healthz"
			static_environment = { WHO = "proxy", PASSWORD = "hunter2" }
		}
	}
	sidecar {
		image = "logs:1"
	}
}`

// Sidecars have their own image and environment, and nothing of the app's.
func TestSidecars(t *testing.T) {
	c := useCluster(t)
	req, _ := request(t, 1, withSidecars)
	withEntrypoint(req)
	_, d := run(t, req)
	name := objectName(d)
	var made struct {
		Spec struct{ Template corev1.PodTemplateSpec }
	}
	must.NoError(t, json.Unmarshal([]byte(c.get(t, deployments, name)), &made))
	secret := secretData(t, c, name)
	var containers []string
	for _, c := range made.Spec.Template.Spec.Containers {
		var env []string
		for _, v := range c.Env {
			if v.ValueFrom != nil && v.ValueFrom.FieldRef != nil {
				env = append(env, v.Name+"<"+v.ValueFrom.FieldRef.FieldPath)
				continue
			}
			if v.ValueFrom != nil {
				v.Value = string(secret[v.ValueFrom.SecretKeyRef.Key])
			}
			if !strings.HasPrefix(v.Name, "WAYPOINT_") || c.Name != "app" {
				env = append(env, v.Name+"="+v.Value)
			}
		}
		containers = append(containers, fmt.Sprint(c.Name, " ", c.Image, " ", env, " ", c.ReadinessProbe != nil))
	}
	want := "app busybox:1.36 [PORT=3000 WAYPOINT_ENTRYPOINT_MACHINE<spec.nodeName WHO=app] false, proxy proxy:1 [PORT=8080 PASSWORD=hunter2 WHO=proxy] true, sidecar-2 logs:1 [] false"
	if got := strings.Join(containers, ", "); got != want {
		t.Errorf("the containers are\n%s, want\n%s", got, want)
	}
}

func TestStatusNamesTheContainer(t *testing.T) {
	var p podObject
	text := `{"status": {"containerStatuses": [{"name": "app"}, {"name": "proxy", "state": {"terminated": {"exitCode": 2}}}]}}`
	must.NoError(t, json.Unmarshal([]byte(text), &p))
	if s := p.status(); s.Reason != "container proxy: exited with code 2" {
		t.Errorf("the reason is %q", s.Reason)
	}
	text = `{"status": {"containerStatuses": [{"name": "app", "state": {"waiting": {"reason": "ErrImagePull"}}},
		{"name": "proxy", "restartCount": 2, "state": {"terminated": {"exitCode": 2}}}]}}`
	must.NoError(t, json.Unmarshal([]byte(text), &p))
	if s := p.status(); s.State != plugin.InstanceFailed || !strings.HasPrefix(s.Reason, "container proxy: ended 3 times") {
		t.Errorf("behind a container that waits: the status is %+v", s)
	}
}

func TestNames(t *testing.T) {
	long := strings.Repeat("a", 70)
	for app, want := range map[string]string{"web": "web", "Shop/API_2": "shop-api-2", "3d": "app-3d", "--": "app", long: long[:63]} {
		if got := serviceName(plugin.App{Name: app, Workspace: "default"}); got != want {
			t.Errorf("the Service of %s is %q, want %q", app, got, want)
		}
	}
	if got := serviceName(plugin.App{Name: "web", Workspace: "staging"}); got != "web-staging" {
		t.Errorf("the Service is %q", got)
	}
	d := &plugin.Deployment{App: plugin.App{Name: long}, ID: "01JF8Q4ZT07K2M9QX4TDABCDEF", Sequence: 12345}
	if name := objectName(d) + "-5d4f8c7b9d-x2x4z"; len(name) > 63 {
		t.Errorf("pods have names with %d characters: %s", len(name), name)
	}
}

func TestPortOfTheImage(t *testing.T) {
	for _, test := range []struct {
		body            string
		image           plugin.ImagePorts
		port            int
		others, forward string
	}{
		{"", plugin.ImagePorts{Env: 8080}, 8080, "3000", "8080,3000"},
		{"pod {\nsidecar {\nimage = \"proxy\"\n}\n}", plugin.ImagePorts{Env: 8080}, 3000, "8080", "3000"},
		{"", plugin.ImagePorts{Exposed: 9229}, 3000, "", ""},
		{"", plugin.ImagePorts{Exposed: 80}, 3000, "80", "3000"},
		{"service_port = 81", plugin.ImagePorts{Env: 8080}, 81, "", ""},
	} {
		req, _ := request(t, 3, test.body)
		withEntrypoint(req)
		req.Artifact.Image.Ports = test.image
		l, err := newLaunch(req)
		if err != nil {
			t.Fatal(err)
		}
		if env := l.containers[0].env; l.port != test.port || env[plugin.EnvOtherPorts] != test.others || env[plugin.EnvForwardPort] != test.forward {
			t.Errorf("%+v: port %d, with %v", test, l.port, env)
		}
	}
}
