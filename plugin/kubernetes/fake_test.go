package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"waypoint/test/must"
)

// fake is an API server with one namespace, and as much of the controllers behind it as the tests need. It
// decodes what is applied into Kubernetes' own types, and rejects unknown fields.
type fake struct {
	*httptest.Server

	mu      sync.Mutex
	objects map[string]object   // by type and name: "services/web"
	fail    map[string]response // by method and type: "PATCH deployments"; once
	next    int                 // UID
}

type response struct {
	code  int
	retry bool // the client is to try again at once
}

// newFake starts a fake, and makes it the cluster of the kubeconfig.
func newFake(t *testing.T) *fake {
	t.Helper()
	f := &fake{fail: map[string]response{}, objects: map[string]object{
		"namespaces/apps": {"apiVersion": "v1", "kind": "Namespace", "metadata": object{"name": "apps", "uid": t.Name()}},
	}}
	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	f.use(t, "test")
	return f
}

// use writes a kubeconfig with one context for the fake.
func (f *fake) use(t *testing.T, context string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": %q,
		"contexts": [{"name": %q, "context": {"cluster": "fake", "namespace": "apps"}}],
		"clusters": [{"name": "fake", "cluster": {"server": %q}}]}`, context, context, f.URL)
	must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	t.Setenv("KUBECONFIG", path)
}

// ServeHTTP serves paths like /apis/apps/v1/namespaces/apps/deployments/web.
func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, path, _ := strings.Cut(r.URL.Path, "/namespaces/")
	if namespace, rest, ok := strings.Cut(path, "/"); ok && namespace == "apps" {
		path = rest
	} else {
		path = "namespaces/" + path
	}
	kind, name, _ := strings.Cut(path, "/")
	if failure, ok := f.fail[r.Method+" "+kind]; ok {
		delete(f.fail, r.Method+" "+kind)
		if failure.retry {
			w.Header().Set("Retry-After", "0")
		}
		refuse(w, failure.code, "refused by the test")
		return
	}
	existing, ok := f.objects[path]
	switch {
	case r.Method == http.MethodPatch:
		f.patch(w, r, path)
	case r.Method == http.MethodGet && name == "":
		answer(w, object{"apiVersion": "v1", "kind": "List", "metadata": object{}, "items": f.pods(r.URL.Query().Get("labelSelector"))})
	case !ok:
		refuse(w, http.StatusNotFound, path+" not found")
	case r.Method == http.MethodGet:
		answer(w, f.withStatus(kind, existing))
	case r.Method == http.MethodDelete:
		f.delete(path)
		answer(w, object{"apiVersion": "v1", "kind": "Status", "status": "Success"})
	default:
		refuse(w, http.StatusMethodNotAllowed, r.Method)
	}
}

func answer(w http.ResponseWriter, o object) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(o)
}

func refuse(w http.ResponseWriter, code int, message string) {
	reasons := map[int]metav1.StatusReason{
		400: metav1.StatusReasonBadRequest, 403: metav1.StatusReasonForbidden, 404: metav1.StatusReasonNotFound,
		409: metav1.StatusReasonConflict, 429: metav1.StatusReasonTooManyRequests,
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(object{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reasons[code], "message": message})
}

// patch applies an object, or merges a patch into one.
func (f *fake) patch(w http.ResponseWriter, r *http.Request, path string) {
	text, err := io.ReadAll(r.Body)
	changed := object{}
	if err == nil {
		err = json.Unmarshal(text, &changed)
	}
	old, exists := f.objects[path]
	query := r.URL.Query()
	switch kind := r.Header.Get("Content-Type"); {
	case err != nil:
	case kind == "application/merge-patch+json" && exists:
		merged := maps.Clone(old)
		merged["spec"] = maps.Clone(old["spec"].(object))
		maps.Copy(merged["spec"].(object), changed["spec"].(object))
		changed = merged
	case kind != "application/apply-patch+yaml" || query.Get("fieldManager") != "waypoint" || query.Get("force") != "true":
		err = fmt.Errorf("%s %s?%s", kind, path, r.URL.RawQuery)
	default:
		err = strict(text, path)
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, err.Error())
		return
	}
	if exists {
		changed["metadata"].(object)["uid"] = old["metadata"].(object)["uid"]
	} else {
		f.next++
		changed["metadata"].(object)["uid"] = fmt.Sprint("uid-", f.next)
	}
	f.objects[path] = changed
	answer(w, changed)
}

// strict decodes an object into its own type.
func strict(text []byte, path string) error {
	kind, name, _ := strings.Cut(path, "/")
	target := map[string]metav1.Object{
		"deployments": &appsv1.Deployment{}, "horizontalpodautoscalers": &autoscalingv2.HorizontalPodAutoscaler{},
		"ingresses": &networkingv1.Ingress{}, "secrets": &corev1.Secret{}, "services": &corev1.Service{},
	}[kind]
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(target); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if target.GetName() != name {
		return fmt.Errorf("%s has the name %q", path, target.GetName())
	}
	return nil
}

// delete deletes an object and what it owns.
func (f *fake) delete(path string) {
	uid := f.objects[path]["metadata"].(object)["uid"]
	delete(f.objects, path)
	maps.DeleteFunc(f.objects, func(_ string, o object) bool {
		owners, _ := o["metadata"].(object)["ownerReferences"].([]any)
		return slices.ContainsFunc(owners, func(owner any) bool { return owner.(object)["uid"] == uid })
	})
}

// withStatus adds what controllers would have added.
func (f *fake) withStatus(kind string, o object) object {
	o = maps.Clone(o)
	switch spec := o["spec"]; kind {
	case "deployments":
		o["status"] = object{"availableReplicas": spec.(object)["replicas"]}
	case "ingresses":
		o["status"] = object{"loadBalancer": object{"ingress": []object{{"hostname": "lb.example.com"}}}}
	case "services":
		if spec.(object)["type"] == "LoadBalancer" {
			o["status"] = object{"loadBalancer": object{"ingress": []object{{"ip": "192.0.2.1"}}}}
		}
	}
	return o
}

// pods returns the pods of the deployments with a label. Some images and commands have a fixed fate.
func (f *fake) pods(selector string) []object {
	all := []object{}
	label, value, _ := strings.Cut(selector, "=")
	for path, o := range f.objects {
		if !strings.HasPrefix(path, "deployments/") || o["metadata"].(object)["labels"].(object)[label] != value {
			continue
		}
		spec := o["spec"].(object)
		for i := range int(spec["replicas"].(float64)) {
			name := fmt.Sprintf("%s-%d", strings.TrimPrefix(path, "deployments/"), i)
			all = append(all, object{"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": name}, "status": fate(spec)})
		}
	}
	return all
}

// fate returns the status of a pod of a deployment.
func fate(spec object) object {
	container := spec["template"].(object)["spec"].(object)["containers"].([]any)[0].(object)
	text := fmt.Sprint(container["image"], container["command"], container["resources"])
	switch {
	case strings.Contains(text, "nosuch"):
		return waiting(object{"waiting": object{"reason": "ImagePullBackOff", "message": "nosuch: not found"}}, nil)
	case strings.Contains(text, "exit 3"):
		return waiting(object{"waiting": object{"reason": "CrashLoopBackOff"}}, object{"terminated": object{"exitCode": 3, "message": "oops\n"}})
	case strings.Contains(text, "cpu:900"):
		return object{"phase": "Pending", "conditions": []object{{"type": "PodScheduled", "status": "False", "message": "Insufficient cpu"}}}
	}
	return object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}}}
}

func waiting(state, last object) object {
	return object{"phase": "Pending", "containerStatuses": []object{{"restartCount": 2, "state": state, "lastState": last}}}
}
