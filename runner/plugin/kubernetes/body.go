package kubernetes

import (
	"cmp"
	"maps"
	"strings"

	quantity "k8s.io/apimachinery/pkg/api/resource"

	"waypoint/errs"
)

// Body is the body of use "kubernetes" in a deploy block. Its expressions can use artifact.image,
// artifact.tag and the other values of the artifact.
type Body struct {
	Kubeconfig        string            `hcl:"kubeconfig,optional"`         // path; default: KUBECONFIG of the runner, ~/.kube/config, or the cluster that the runner is in
	Context           string            `hcl:"context,optional"`            // of the kubeconfig; default: its current one
	Namespace         string            `hcl:"namespace,optional"`          // default: that of the context
	Replicas          *int              `hcl:"replicas,optional"`           // number of pods; default: 1
	ServicePort       int               `hcl:"service_port,optional"`       // the app's PORT; default: the first port of the container, port of the url block, or [that of the image](../guides/docker.md#ports)
	ProbePath         string            `hcl:"probe_path,optional"`         // Kubernetes checks the app with GET requests to this path
	Probe             *Probe            `hcl:"probe,block"`                 // how patient these checks are
	StaticEnvironment map[string]string `hcl:"static_environment,optional"` // variables of the app
	ScratchPath       []string          `hcl:"scratch_path,optional"`       // empty directories that the containers of a pod share
	ImageSecret       string            `hcl:"image_secret,optional"`       // name of a Secret with the login to the image's registry
	ServiceAccount    string            `hcl:"service_account,optional"`    // of the pods
	Labels            map[string]string `hcl:"labels,optional"`             // of the Deployment and its pods
	Annotations       map[string]string `hcl:"annotations,optional"`        // of the pods
	CPU               *Range            `hcl:"cpu,block"`                   // such as "250m"
	Memory            *Range            `hcl:"memory,block"`                // such as "256Mi"
	Resources         map[string]string `hcl:"resources,optional"`          // by requests_NAME and limits_NAME: requests_cpu, limits_memory
	Autoscale         *Autoscale        `hcl:"autoscale,block"`             // lets Kubernetes choose the number of pods
	Pod               *Pod              `hcl:"pod,block"`                   // more settings of the pods
}

// Probe says how often a check with probe_path may fail.
type Probe struct {
	InitialDelay     int `hcl:"initial_delay,optional"`     // seconds until the first check; default: 5
	Timeout          int `hcl:"timeout,optional"`           // of a check, in seconds; default: 5
	FailureThreshold int `hcl:"failure_threshold,optional"` // failures in a row until the container is restarted; default: 30
}

// Range is how much of a resource a container gets.
type Range struct {
	Request string `hcl:"request,optional"` // reserved for it
	Limit   string `hcl:"limit,optional"`
}

// Autoscale lets Kubernetes choose the number of pods. It replaces replicas.
type Autoscale struct {
	MinReplicas int `hcl:"min_replicas,optional"` // default: 1
	MaxReplicas int `hcl:"max_replicas"`
	CPUPercent  int `hcl:"cpu_percent,optional"` // of the requested CPU that pods are to use; default: 80
}

// Pod has the settings of pods.
type Pod struct {
	SecurityContext *SecurityContext `hcl:"security_context,block"`
	Container       *Container       `hcl:"container,block"`
	Sidecars        []Sidecar        `hcl:"sidecar,block"` // another container in each pod, such as a proxy
}

// Sidecar is a container that runs beside that of the app.
type Sidecar struct {
	Image     string     `hcl:"image"`
	Container *Container `hcl:"container,block"`
}

// SecurityContext is the user that the pod's processes run as.
type SecurityContext struct {
	RunAsUser    *int  `hcl:"run_as_user,optional" json:"runAsUser,omitempty"`
	RunAsGroup   *int  `hcl:"run_as_group,optional" json:"runAsGroup,omitempty"`
	RunAsNonRoot *bool `hcl:"run_as_non_root,optional" json:"runAsNonRoot,omitempty"`
	FSGroup      *int  `hcl:"fs_group,optional" json:"fsGroup,omitempty"` // the group that owns volumes
}

// Container has the settings of a container. In the pod block they replace those outside of it with
// the same name.
type Container struct {
	Name              string            `hcl:"name,optional"`    // default: app, or sidecar-1 for the first sidecar
	Command           []string          `hcl:"command,optional"` // instead of the image's ENTRYPOINT and CMD
	Args              []string          `hcl:"args,optional"`    // instead of the image's CMD
	Ports             []Port            `hcl:"port,block"`       // the container gets the first one as PORT
	ProbePath         string            `hcl:"probe_path,optional"`
	Probe             *Probe            `hcl:"probe,block"`
	StaticEnvironment map[string]string `hcl:"static_environment,optional"`
	CPU               *Range            `hcl:"cpu,block"`
	Memory            *Range            `hcl:"memory,block"`
	Resources         map[string]string `hcl:"resources,optional"`
}

// Port is a port that a container listens on.
type Port struct {
	Name     string `hcl:"name" json:"name,omitempty"`
	Port     int    `hcl:"port" json:"containerPort"`
	Protocol string `hcl:"protocol,optional" json:"protocol"`            // TCP (default), UDP or SCTP
	HostPort int    `hcl:"host_port,optional" json:"hostPort,omitempty"` // port of the node that leads to it
	HostIP   string `hcl:"host_ip,optional" json:"hostIP,omitempty"`     // address of the node for host_port; default: all
}

// maxReplicas limits the damage of a typo.
const maxReplicas = 1000

// container returns the settings of the app's container, those outside of the pod block included.
func (b *Body) container() *Container {
	c := Container{}
	if b.Pod != nil && b.Pod.Container != nil {
		c = *b.Pod.Container
	}
	c.ProbePath, c.Probe = cmp.Or(c.ProbePath, b.ProbePath), cmp.Or(c.Probe, b.Probe)
	c.CPU, c.Memory = cmp.Or(c.CPU, b.CPU), cmp.Or(c.Memory, b.Memory)
	c.StaticEnvironment = merge(b.StaticEnvironment, c.StaticEnvironment)
	c.Resources = merge(b.Resources, c.Resources)
	c.setDefaults("app")
	return &c
}

func (c *Container) setDefaults(name string) {
	c.Name, c.Probe = cmp.Or(c.Name, name), cmp.Or(c.Probe, &Probe{})
	c.CPU, c.Memory = cmp.Or(c.CPU, &Range{}), cmp.Or(c.Memory, &Range{})
}

// merge returns a map with the entries of both. Those of the second one count.
func merge(a, b map[string]string) map[string]string {
	all := make(map[string]string, len(a)+len(b))
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}

// setReplicas sets the number of pods to start with.
func (b *Body) setReplicas() error {
	replicas := 1
	if b.Replicas != nil {
		replicas = *b.Replicas
	}
	if a := b.Autoscale; a != nil {
		a.MinReplicas, a.CPUPercent = cmp.Or(a.MinReplicas, 1), cmp.Or(a.CPUPercent, 80)
		if replicas = a.MinReplicas; a.MaxReplicas < replicas || a.MaxReplicas > maxReplicas {
			return errs.New(errs.Invalid, `use "kubernetes": max_replicas must be from %d to %d, not %d`, replicas, maxReplicas, a.MaxReplicas)
		}
	}
	if replicas < 1 || replicas > maxReplicas {
		return errs.New(errs.Invalid, `use "kubernetes": replicas must be from 1 to %d, not %d`, maxReplicas, replicas)
	}
	b.Replicas = &replicas
	return nil
}

// requirements returns the resources of the container for the API.
func (c *Container) requirements() (object, error) {
	requests, limits := object{}, object{}
	for name, text := range c.Resources {
		part, kind, _ := strings.Cut(name, "_")
		switch {
		case kind != "" && (part == "requests" || part == "request"):
			requests[kind] = text
		case kind != "" && (part == "limits" || part == "limit"):
			limits[kind] = text
		default:
			return nil, errs.New(errs.Invalid, `use "kubernetes": resources has names such as requests_cpu and limits_memory, not %q`, name)
		}
	}
	for name, r := range map[string]*Range{"cpu": c.CPU, "memory": c.Memory} {
		if r.Request != "" {
			requests[name] = r.Request
		}
		if r.Limit != "" {
			limits[name] = r.Limit
		}
	}
	for _, part := range []object{requests, limits} {
		for name, text := range part {
			if _, err := quantity.ParseQuantity(text.(string)); err != nil {
				return nil, errs.New(errs.Invalid, `use "kubernetes": %s must be a quantity such as "250m" or "256Mi", not %q`, name, text)
			}
		}
	}
	return object{"requests": requests, "limits": limits}, nil
}
