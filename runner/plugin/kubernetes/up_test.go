//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/kubenode"
	"waypoint/test/must"
)

// project serves the variable GREETING and the file "version". Kubernetes probes it much later than Waypoint does.
const project = `project = "shop"

app "web" {
  build {
    use "files" {
      path    = "site"
      base    = "%[1]s/library/%[2]s"
      command = ["sh", "-c", "echo $GREETING $(cat version) | tee index.html; exec httpd -f -p $PORT"]
    }
    registry {
      use "docker" {
        image = "%[1]s/shop/web"
      }
    }
  }
  deploy {
    use "kubernetes" {
      kubeconfig = %[3]q
      namespace  = %[4]q
      probe_path = "/"
    }
  }
  release {
    use "kubernetes" {
      node_port = 30080
    }
  }
}
`

// shop is a server with that project.
type shop struct {
	*harness.Cluster
	t *testing.T
}

func newShop(t *testing.T, namespace string) shop {
	t.Helper()
	bin := t.TempDir()
	must.NoError(t, harness.Build(bin))
	s := shop{harness.ForTest(t, bin), t}
	s.Host = func(harness.Role, int) harness.Host { return harness.Address(kubenode.Addr) }
	must.NoError(t, s.Start(t.Context(), 1))
	s.WorkDir = t.TempDir()
	text := fmt.Appendf(nil, project, kubenode.Registry, kubenode.Busybox, kubenode.Kubeconfig(kubenode.Deployer), namespace)
	must.NoError(t, os.WriteFile(filepath.Join(s.WorkDir, "waypoint.hcl"), text, 0o600))
	must.NoError(t, os.Mkdir(filepath.Join(s.WorkDir, "site"), 0o755))
	return s
}

func (s shop) run(args ...string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), args...)
	s.t.Logf("waypoint %s\n%s", strings.Join(args, " "), out)
	must.NoError(s.t, err)
	return out
}

func (s shop) up(version string) string {
	s.t.Helper()
	must.NoError(s.t, os.WriteFile(filepath.Join(s.WorkDir, "site", "version"), []byte(version), 0o644))
	return s.run("up")
}

// serves waits until the app's URL and its Service have a page.
func (s shop) serves(host, want string) {
	s.t.Helper()
	ctx := s.t.Context()
	must.NoError(s.t, harness.Until(ctx, patience, func() error {
		atURL, err := s.Nodes[0].Get(ctx, host)
		atService, other := visitService(ctx)
		if strings.TrimSpace(atURL) != want || atService != want {
			return fmt.Errorf("the URL has %q, %v and the Service %q, %v; want %q", atURL, err, atService, other, want)
		}
		return nil
	}))
}

// visitService requests the page with a new connection to the node port.
func visitService(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(kubenode.Addr, "30080"), nil)
	if err != nil {
		return "", err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	return strings.TrimSpace(string(page)), err
}

// visitUntil visits the Service until it has a page, and returns the first error.
func visitUntil(ctx context.Context, want string) error {
	for {
		page, err := visitService(ctx)
		if page == want || err != nil {
			return err
		}
		if err := harness.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// allowDeployer gives that user the rights which docs/reference/kubernetes.md names.
func allowDeployer(t *testing.T, c *testCluster) {
	t.Helper()
	const group = "rbac.authorization.k8s.io"
	groups, metadata := []string{"", "apps", "autoscaling", "networking.k8s.io"}, object{"name": "deployer"}
	_, err := c.admin.apply(t.Context(), group+"/v1/roles", object{"apiVersion": group + "/v1", "kind": "Role", "metadata": metadata, "rules": []object{
		{"apiGroups": groups, "resources": []string{"deployments", "secrets", "services", "ingresses", "horizontalpodautoscalers"}, "verbs": []string{"create", "patch", "delete"}},
		{"apiGroups": groups, "resources": []string{"deployments", "services", "ingresses"}, "verbs": []string{"get"}},
		{"apiGroups": groups, "resources": []string{"pods", "events"}, "verbs": []string{"list"}},
	}})
	must.NoError(t, err)
	_, err = c.admin.apply(t.Context(), group+"/v1/rolebindings", object{
		"apiVersion": group + "/v1", "kind": "RoleBinding", "metadata": metadata,
		"roleRef": object{"apiGroup": group, "kind": "Role", "name": "deployer"}, "subjects": []object{{"kind": "User", "name": kubenode.Deployer}},
	})
	must.NoError(t, err)
}

// TestUp uses the built binaries as a user does.
func TestUp(t *testing.T) {
	c := useCluster(t)
	allowDeployer(t, c)
	s := newShop(t, c.admin.Namespace)
	url := regexp.MustCompile(`http://([^:/\s]+):9704`).FindStringSubmatch(s.up("one"))
	if url == nil {
		t.Fatal("up has printed no URL")
	}
	host := url[1]
	s.serves(host, "one")
	if out := s.run("exec", "--", "hostname"); !strings.HasPrefix(out, "web-v1-") {
		t.Error("exec does not run in the pod")
	}
	if out := s.run("logs"); !strings.Contains(out, "| one") {
		t.Error("the logs lack the app's line")
	}

	visited := make(chan error, 1)
	go func() { visited <- visitUntil(t.Context(), "two") }()
	s.up("two")
	s.serves(host, "two")
	if err := <-visited; err != nil {
		t.Errorf("a request to the Service has failed during the release: %v", err)
	}

	s.run("config", "set", "-app=web", "GREETING=hello")
	s.serves(host, "hello two")
	s.run("rollback")
	s.serves(host, "hello one")
	before, err := s.Instances(t.Context())
	must.NoError(t, err)
	s.run("scale", "web=2")
	if after, err := s.Instances(t.Context()); err != nil || len(after) != len(before)+1 {
		t.Errorf("scaling has made %d instances of %d: %v", len(after), len(before), err)
	}
	s.run("destroy", "-auto-approve")
	if left := c.objects(t); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}
