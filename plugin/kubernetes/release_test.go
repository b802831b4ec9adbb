package kubernetes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/plugin"
	"waypoint/test/must"
)

func TestReleases(t *testing.T) {
	f := newFake(t)
	req, output := request(t, 1, "service_port = 8080")
	_, d := run(t, req)
	for text, test := range map[string]struct{ url, service, ingress string }{
		``:                                  {service: `"ports":[{"name":"port-80","port":80,"protocol":"TCP","targetPort":8080}]`},
		`node_port = 30000`:                 {service: `"nodePort":30000`},
		`node_port = -1`:                    {service: `"type":"NodePort"`},
		`load_balancer = true`:              {url: "http://192.0.2.1", service: `"type":"LoadBalancer"`},
		"load_balancer = true\nport = 443":  {url: "https://192.0.2.1", service: `"port":443`},
		"load_balancer = true\nport = 3000": {url: "http://192.0.2.1:3000", service: `"port":3000`},
		`ports = [{ port = 50051, target_port = "50052" }, { port = 80, name = "http" }]`: {service: `"ports":[{"name":"port-50051","port":50051,"protocol":"TCP","targetPort":50052},{"name":"http","port":80`},
		"ingress \"http\" {\n}": {url: "http://lb.example.com", ingress: `{"backend":{"service":{"name":"web","port":{"number":80}}},"path":"/","pathType":"Prefix"}`},
		"ingress \"http\" {\nhost = \"example.com\"\npath = \"/shop\"\ntls {\nsecret_name = \"cert\"\n}\n}": {url: "https://example.com/shop", ingress: `"tls":[{"secretName":"cert"}]`},
	} {
		made, err := Releaser{}.Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: output})
		if err != nil || made.URL != test.url {
			t.Errorf("%s: released %+v, %v; want %s", text, made, err, test.url)
			continue
		}
		for path, want := range map[string]string{"services/web": test.service, "ingresses/web": test.ingress} {
			if got, err := json.Marshal(f.objects[path]); err != nil || !strings.Contains(string(got), want) {
				t.Errorf("%s: %s is %s, %v; want %s", text, path, got, err, want)
			}
		}
		if _, exists := f.objects["ingresses/web"]; exists != (test.ingress != "") {
			t.Errorf("%s: there is an Ingress: %v", text, exists)
		}
	}
}

func TestRefusedReleases(t *testing.T) {
	f := newFake(t)
	req, output := request(t, 1, "")
	_, d := run(t, req)
	before := len(f.objects)
	release := func(text string, kind errs.Kind, want string) {
		t.Helper()
		_, err := Releaser{Wait: time.Second}.Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: output})
		if !errs.Is(err, kind) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error is %v, want %q", text, err, want)
		}
		if len(f.objects) != before {
			t.Errorf("%s: objects are %v", text, f.objects)
		}
	}
	release(`namespace = "other"`, errs.Invalid, "deploy block")
	release(`ports = [{ port = "http" }]`, errs.Invalid, "port must be")
	release(`ports = [{ prot = 80 }]`, errs.Invalid, `not "prot"`)
	release(`ports = [{ name = "http" }]`, errs.Invalid, "has no port")
	f.fail["PATCH ingresses"] = response{code: 403}
	release("ingress \"http\" {\n}", errs.Invalid, "ingresses web")

	f.objects["services/web"] = object{"apiVersion": "v1", "kind": "Service", "metadata": object{"name": "web"}, "spec": object{}}
	before++
	release("", errs.Conflict, "belongs to somebody else")
}

// TestKubeconfigOfTheProject has the only kubeconfig in the project's folder.
func TestKubeconfigOfTheProject(t *testing.T) {
	newFake(t)
	const text = `kubeconfig = "cluster"`
	req, output := request(t, 1, text)
	must.NoError(t, os.Rename(os.Getenv("KUBECONFIG"), filepath.Join(req.App.Dir, "cluster")))
	_, d := run(t, req)
	if _, err := (Releaser{}).Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: output}); err != nil {
		t.Errorf("release: %v", err)
	}
	req.App.Temporary = true // later jobs do not have it
	if _, err := (Platform{}).Plan(t.Context(), req); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "absolute path") {
		t.Errorf("in a temporary folder: error is %v", err)
	}
}
