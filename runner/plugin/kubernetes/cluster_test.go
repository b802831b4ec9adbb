package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/kubenode"
	"waypoint/test/must"
)

// testCluster is a namespace for one test, behind a proxy that can refuse requests.
type testCluster struct {
	admin *cluster // does not use the proxy
	proxy *httptest.Server

	mu    sync.Mutex
	fail  map[string]response // by method and type: "PATCH deployments"; once
	login string              // Authorization of the last request
}

type response struct {
	code  int
	retry bool // the client is to try again at once
}

// useAnyCluster is for the tests named TestCluster..., which also run in a cluster that the user names, in the
// namespace of its context.
func useAnyCluster(t *testing.T) {
	t.Helper()
	path := os.Getenv("WAYPOINT_TEST_KUBECONFIG")
	if path == "" {
		useCluster(t)
		return
	}
	_, err := os.Stat(path)
	must.NoError(t, err)
	t.Setenv("KUBECONFIG", path)
}

// useCluster makes a namespace that of the kubeconfig: in the real cluster of "make test-kubernetes", or else in a fake.
func useCluster(t *testing.T) *testCluster {
	t.Helper()
	if !kubenode.Running() {
		return useFake(t)
	}
	config, err := clientcmd.BuildConfigFromFlags("", kubenode.Kubeconfig(kubenode.Admin))
	must.NoError(t, err)
	return useNamespace(t, config, "test-"+strings.ToLower(ids.New()))
}

func useFake(t *testing.T) *testCluster {
	t.Helper()
	server := httptest.NewServer(newFake())
	t.Cleanup(server.Close)
	return useNamespace(t, &rest.Config{Host: server.URL}, "apps")
}

func useNamespace(t *testing.T, config *rest.Config, name string) *testCluster {
	t.Helper()
	config.QPS = -1
	c := &testCluster{admin: &cluster{target{Namespace: name}, dynamic.NewForConfigOrDie(config)}, fail: map[string]response{}}
	text := fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": %q}}`, name)
	force := true
	_, err := c.admin.client.Resource(namespaces.path()).Patch(t.Context(), name, types.ApplyPatchType, text, metav1.PatchOptions{FieldManager: fieldManager, Force: &force})
	must.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			all, err := list[eventObject](context.WithoutCancel(t.Context()), c.admin, events, metav1.ListOptions{})
			t.Logf("the events are %v, %v", all, err)
		}
		c.deleteNamespace(t)
	})

	server, err := url.Parse(config.Host)
	must.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(server)
	forward.Transport, err = rest.TransportFor(config)
	must.NoError(t, err)
	c.proxy = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !c.intercept(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(c.proxy.Close)
	c.use(t, "test", object{})
	return c
}

// use writes a kubeconfig with one context and one user, and returns its path.
func (c *testCluster) use(t *testing.T, context string, user object) string {
	t.Helper()
	text, err := json.Marshal(object{
		"apiVersion": "v1", "kind": "Config", "current-context": context,
		"contexts": []object{{"name": context, "context": object{"cluster": "test", "user": "test", "namespace": c.admin.Namespace}}},
		"clusters": []object{{"name": "test", "cluster": object{"server": c.proxy.URL, "certificate-authority-data": authority(c.proxy)}}},
		"users":    []object{{"name": "test", "user": user}},
	})
	must.NoError(t, err)
	path := filepath.Join(t.TempDir(), "config")
	must.NoError(t, os.WriteFile(path, text, 0o600))
	t.Setenv("KUBECONFIG", path)
	return path
}

// intercept does what the proxy does before it forwards a request, and reports whether it has refused it.
func (c *testCluster) intercept(w http.ResponseWriter, r *http.Request) bool {
	kind, name := splitPath(r.URL.Path)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.login = r.Header.Get("Authorization")
	r.Header.Del("Authorization") // the administrator's takes its place
	failure, refused := c.fail[r.Method+" "+kind]
	delete(c.fail, r.Method+" "+kind)
	if failure.retry {
		w.Header().Set("Retry-After", "0")
	}
	if refused {
		refuse(w, failure.code, "refused by the test")
	} else if r.Method == http.MethodGet {
		c.balance(r.Context(), kind, name)
	}
	return refused
}

// balance stands in for the controllers that give an Ingress or a Service an address. The API server refuses that
// for a Service of another type than LoadBalancer.
func (c *testCluster) balance(ctx context.Context, kind, name string) {
	r, address := services, `{"ip": "192.0.2.1"}`
	if kind == "ingresses" {
		r, address = ingresses, `{"hostname": "lb.example.com"}`
	} else if kind != "services" {
		return
	}
	status := `{"status": {"loadBalancer": {"ingress": [` + address + `]}}}`
	_, _ = c.admin.in(r).Patch(ctx, name, types.MergePatchType, []byte(status), metav1.PatchOptions{}, "status")
}

// refuseOnce makes the next request with a method and a type fail: "PATCH deployments".
func (c *testCluster) refuseOnce(request string, with response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail[request] = with
}

// seen returns how many refusals are still to come, and the header Authorization of the last request.
func (c *testCluster) seen() (refusals int, login string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.fail), c.login
}

// get returns an object as JSON, or "" if it does not exist.
func (c *testCluster) get(t *testing.T, r resource, name string) string {
	t.Helper()
	found, err := c.admin.in(r).Get(t.Context(), name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return ""
	}
	must.NoError(t, err)
	text, err := found.MarshalJSON()
	must.NoError(t, err)
	return string(text)
}

// objects returns the objects of all types that the plugins make, such as "services/web".
func (c *testCluster) objects(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, r := range []resource{autoscalers, deployments, ingresses, secrets, services} {
		found, err := c.admin.in(r).List(t.Context(), metav1.ListOptions{})
		must.NoError(t, err)
		for _, o := range found.Items {
			all = append(all, r.path().Resource+"/"+o.GetName())
		}
	}
	return all
}

// deleteNamespace deletes the namespace, if it exists. It ends later.
func (c *testCluster) deleteNamespace(t *testing.T) {
	t.Helper()
	err := c.admin.client.Resource(namespaces.path()).Delete(context.WithoutCancel(t.Context()), c.admin.Namespace, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		t.Errorf("delete the namespace: %v", err)
	}
}

func (c *testCluster) awaitNoNamespace(t *testing.T) {
	t.Helper()
	wait.For(t, patience, "the end of the namespace", func() bool { return errs.Is(c.admin.identify(t.Context()), errs.NotFound) })
}
