package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"waypoint/internal/ids"
	"waypoint/test/kubenode"
)

// fake is an API server with one namespace, and as much of the controllers and the kubelet behind it as the tests
// need. It decodes what is applied into Kubernetes' own types, and rejects unknown fields. "make test-kubernetes" runs the
// same tests without it.
type fake struct {
	mu        sync.Mutex
	objects   map[string]object // by type and name: "services/web"
	looks     int               // how often pods were listed, which is its clock
	noNetwork bool              // its pods cannot get one
}

func newFake() *fake { return &fake{objects: map[string]object{}} }

// splitPath returns the type and what follows it in a path like /apis/apps/v1/namespaces/apps/deployments/web.
func splitPath(path string) (kind, name string) {
	_, path, _ = strings.Cut(path, "/namespaces/")
	namespace, path, ok := strings.Cut(path, "/")
	if !ok {
		return "namespaces", namespace
	}
	kind, name, _ = strings.Cut(path, "/")
	return kind, name
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kind, name := splitPath(r.URL.Path)
	path := kind + "/" + strings.TrimSuffix(name, "/status")
	existing, ok := f.objects[path]
	switch {
	case r.Method == http.MethodPatch:
		f.patch(w, r, path)
	case r.Method == http.MethodGet && name == "":
		answer(w, object{"apiVersion": "v1", "kind": "List", "metadata": object{}, "items": f.list(kind, r.URL.Query())})
	case !ok:
		refuse(w, http.StatusNotFound, path+" not found")
	case r.Method == http.MethodGet:
		if kind == "deployments" {
			existing["status"] = object{"availableReplicas": existing["spec"].(object)["replicas"]}
		}
		answer(w, existing)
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
		if spec, ok := changed["spec"].(object); ok {
			maps.Copy(merged["spec"].(object), spec)
		} else {
			merged["status"] = changed["status"]
		}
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
		changed["metadata"].(object)["uid"] = ids.New()
	}
	if !query.Has("dryRun") {
		f.objects[path] = changed
	}
	answer(w, changed)
}

// strict decodes an object into its own type.
func strict(text []byte, path string) error {
	kind, name, _ := strings.Cut(path, "/")
	target := map[string]metav1.Object{
		"deployments": &appsv1.Deployment{}, "horizontalpodautoscalers": &autoscalingv2.HorizontalPodAutoscaler{},
		"ingresses": &networkingv1.Ingress{}, "namespaces": &corev1.Namespace{}, "secrets": &corev1.Secret{}, "services": &corev1.Service{},
	}[kind]
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(target); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if target.GetName() != name {
		return fmt.Errorf("%s has the name %q", path, target.GetName())
	}
	if i, ok := target.(*networkingv1.Ingress); ok && !strings.HasPrefix(i.Spec.Rules[0].HTTP.Paths[0].Path, "/") {
		return fmt.Errorf("%s: must be an absolute path", path)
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

func (f *fake) list(kind string, query url.Values) []object {
	switch kind {
	case "pods":
		f.looks++
		return f.pods(query.Get("labelSelector"))
	case "events":
		if f.noNetwork {
			return []object{{"apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": "FailedCreatePodSandBox"}}
		}
		involved := object{"fieldPath": "spec.containers{app}"}
		return []object{
			{"apiVersion": "v1", "kind": "Event", "involvedObject": involved, "count": f.looks, "message": `Failed to pull image "web": not found`},
			{"apiVersion": "v1", "kind": "Event", "involvedObject": involved, "count": f.looks, "message": "Error: ErrImagePull"},
		}
	}
	all := []object{}
	for path, o := range f.objects {
		if strings.HasPrefix(path, kind+"/") {
			all = append(all, o)
		}
	}
	return all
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
			all = append(all, object{"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": name}, "status": f.fate(spec)})
		}
	}
	return all
}

// fate returns the status of a pod of a deployment.
func (f *fake) fate(spec object) object {
	container := spec["template"].(object)["spec"].(object)["containers"].([]any)[0].(object)
	text := fmt.Sprint(container["image"], container["command"], container["resources"], container["readinessProbe"])
	f.noNetwork = strings.Contains(fmt.Sprint(spec["template"]), "bandwidth:much")
	switch {
	case f.noNetwork:
		return waiting(object{"waiting": object{"reason": "ContainerCreating"}}, nil)
	case strings.Contains(text, "nosuch"), strings.Contains(text, kubenode.Flaky) && f.looks == 1:
		return waiting(object{"waiting": object{"reason": "ImagePullBackOff", "message": "Back-off pulling image"}}, nil)
	case strings.Contains(text, "/unserved"):
		return object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": "False"}}}
	case strings.Contains(text, "exit 3"):
		return waiting(object{"waiting": object{"reason": "CrashLoopBackOff"}}, object{"terminated": object{"exitCode": 3, "message": "oops\n"}})
	case strings.Contains(text, "cpu:900"):
		return object{"phase": "Pending", "conditions": []object{{"type": "PodScheduled", "status": "False", "message": "Insufficient cpu"}}}
	}
	return object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": "True"}}}
}

func waiting(state, last object) object {
	return object{"phase": "Pending", "containerStatuses": []object{{"name": "app", "restartCount": 2, "state": state, "lastState": last}}}
}
