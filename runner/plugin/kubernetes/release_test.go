package kubernetes

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestReleases(t *testing.T) {
	c := useCluster(t)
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
		"ingress \"http\" {\nhost = \"example.com\"\npath = \"/shop\"\ntls {\nsecret_name = \"cert\"\n}\n}": {url: "https://example.com/shop", ingress: `"tls":[{"hosts":["example.com"],"secretName":"cert"}]`},
		"ingress \"http\" {\nhost = \"a.example.com\"\ntls {\nhosts = [\"*.example.com\"]\n}\n}":            {url: "https://a.example.com", ingress: `"tls":[{"hosts":["*.example.com"]}]`},
		"ingress \"http\" {\nclass = \"nginx\"\n}":                                                          {url: "http://lb.example.com", ingress: `"ingressClassName":"nginx"`},
	} {
		made, err := Releaser{}.Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: output})
		if err != nil || made.URL != test.url {
			t.Errorf("%s: released %+v, %v; want %s", text, made, err, test.url)
			continue
		}
		if got := c.get(t, services, "web"); !strings.Contains(got, test.service) {
			t.Errorf("%s: the Service is %s, want %s", text, got, test.service)
		}
		if got := c.get(t, ingresses, "web"); !strings.Contains(got, test.ingress) || (got == "") != (test.ingress == "") {
			t.Errorf("%s: the Ingress is %q, want %q", text, got, test.ingress)
		}
	}
}

func TestRefusedReleases(t *testing.T) {
	c := useCluster(t)
	req, output := request(t, 1, "")
	_, d := run(t, req)
	before := len(c.objects(t))
	release := func(text string, kind errs.Kind, want string) {
		t.Helper()
		_, err := Releaser{}.Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: output})
		if !errs.Is(err, kind) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error is %v, want %q", text, err, want)
		}
		if all := c.objects(t); len(all) != before {
			t.Errorf("%s: objects are %v", text, all)
		}
	}
	release(`namespace = "other"`, errs.Invalid, "deploy block")
	release(`ports = [{ port = "http" }]`, errs.Invalid, "port must be")
	release(`ports = [{ prot = 80 }]`, errs.Invalid, `not "prot"`)
	release(`ports = [{ name = "http" }]`, errs.Invalid, "has no port")
	c.refuseOnce("PATCH ingresses", response{code: 403})
	release("ingress \"http\" {\n}", errs.Invalid, "ingresses web")

	_, err := c.admin.apply(t.Context(), services, object{
		"apiVersion": "v1", "kind": "Service", "metadata": object{"name": "web"}, "spec": object{"ports": []object{{"port": 80}}},
	})
	must.NoError(t, err)
	before++
	release("", errs.Conflict, "belongs to somebody else")
}

func TestFailedReleasesLeaveTheService(t *testing.T) {
	useCluster(t)
	var all []*plugin.Deployment
	for i, text := range []string{"", "", `probe_path = "/unserved"`} {
		req, _ := request(t, uint64(i+1), text)
		_, d := run(t, req)
		all = append(all, d)
	}
	release := func(r Releaser, d *plugin.Deployment, text, want string) {
		t.Helper()
		_, err := r.Release(t.Context(), &plugin.ReleaseRequest{Deployment: *d, Body: body(text), Output: io.Discard})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("v%d: error is %v, want %q", d.Sequence, err, want)
		}
		if id := selected(t, d); id != all[0].ID {
			t.Fatalf("after the release of v%d, the Service selects %q, not v1", d.Sequence, id)
		}
	}
	release(Releaser{}, all[0], "", "<nil>")
	release(Releaser{}, all[1], "ingress \"http\" {\npath = \"shop\"\n}", "must be an absolute path")
	release(Releaser{Wait: time.Millisecond}, all[2], "", "no pod of v3 is ready")
	destroy(t, all[1])
	release(Releaser{}, all[1], "", "was deleted")
}

// TestKubeconfigOfTheProject has the only kubeconfig in the project's folder.
func TestKubeconfigOfTheProject(t *testing.T) {
	useCluster(t)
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
