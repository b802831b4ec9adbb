package kubernetes

import (
	"cmp"
	"maps"
	"strings"

	quantity "k8s.io/apimachinery/pkg/api/resource"

	"waypoint/errs"
)

// Body is the body of use "kubernetes" in a deploy block. Expressions in the block can use `artifact.image`,
// `artifact.tag` and the other values of the artifact.
type Body struct {
	// Kubeconfig is the path of a kubeconfig file. The default is the runner's `KUBECONFIG`, then `~/.kube/config`,
	// and then the Kubernetes cluster that the runner itself runs in.
	Kubeconfig string `hcl:"kubeconfig,optional"`
	// Context is the context of the kubeconfig to use. The default is its current context.
	Context string `hcl:"context,optional"`
	// Namespace is the namespace to deploy to, which must exist. The default is the namespace of the context.
	Namespace string `hcl:"namespace,optional"`
	// Replicas is the number of pods, from 1 to 1,000. The default is 1.
	Replicas *int `hcl:"replicas,optional"`
	// ServicePort is the port on which the app listens, and which it gets as `PORT`. The default is the first of these
	// that is set: `PORT` in `static_environment`, the first `port` block of the container, `port` of the `url` block,
	// and the port of the image.
	ServicePort int `hcl:"service_port,optional"`
	// ProbePath is the path to which Kubernetes sends GET requests, as the app's readiness and liveness probes.
	// By default, the app has no probes.
	ProbePath string `hcl:"probe_path,optional"`
	Probe     *Probe `hcl:"probe,block"`
	// StaticEnvironment has environment variables for the app. There are none by default.
	StaticEnvironment map[string]string `hcl:"static_environment,optional"`
	// ScratchPath lists paths at which the containers of a pod share an empty directory. There are none by default.
	ScratchPath []string `hcl:"scratch_path,optional"`
	// ImageSecret is the name of a Secret with the login to the image's registry. By default, the pods name no Secret.
	ImageSecret string `hcl:"image_secret,optional"`
	// ServiceAccount is the service account of the pods. The default is that of the namespace.
	ServiceAccount string `hcl:"service_account,optional"`
	// Labels are added to the labels of the Deployment and its pods. By default, none are added.
	Labels map[string]string `hcl:"labels,optional"`
	// Annotations are the annotations of the pods. There are none by default.
	Annotations map[string]string `hcl:"annotations,optional"`
	// The `cpu` block says how much CPU the app's container gets, in quantities such as `"250m"`.
	CPU *Range `hcl:"cpu,block"`
	// The `memory` block says how much memory the app's container gets, in quantities such as `"256Mi"`.
	Memory *Range `hcl:"memory,block"`
	// Resources sets requests and limits of any resource for the app's container. Its keys are `requests_NAME` and
	// `limits_NAME`, such as `limits_memory`. The blocks `cpu` and `memory` override it. There are none by default.
	Resources map[string]string `hcl:"resources,optional"`
	Autoscale *Autoscale        `hcl:"autoscale,block"`
	Pod       *Pod              `hcl:"pod,block"`
}

// Probe sets the timing of the probes that `probe_path` turns on.
type Probe struct {
	// InitialDelay is the number of seconds from the start of the container to the first probe. The default is 5.
	InitialDelay int `hcl:"initial_delay,optional"`
	// Timeout is the number of seconds after which a probe has failed. The default is 5.
	Timeout int `hcl:"timeout,optional"`
	// FailureThreshold is the number of failed probes in a row after which the container is restarted.
	// The default is 30.
	FailureThreshold int `hcl:"failure_threshold,optional"`
}

// Range says how much of a resource a container gets, in Kubernetes' quantities, such as `"250m"` of CPU or `"256Mi"`
// of memory.
type Range struct {
	// Request is the quantity that is reserved for the container. By default, no request is set.
	Request string `hcl:"request,optional"`
	// Limit is the largest quantity that the container may use. By default, no limit is set.
	Limit string `hcl:"limit,optional"`
}

// Autoscale lets Kubernetes choose the number of pods by their use of CPU. It takes the place of `replicas`.
type Autoscale struct {
	// MinReplicas is the smallest number of pods, and the number with which a deployment starts. The default is 1.
	MinReplicas int `hcl:"min_replicas,optional"`
	// MaxReplicas is the largest number of pods, at most 1,000.
	MaxReplicas int `hcl:"max_replicas"`
	// CPUPercent is the percentage of their requested CPU that the pods should use on average. The default is 80.
	CPUPercent int `hcl:"cpu_percent,optional"`
}

// Pod has further settings of the pods and their containers.
type Pod struct {
	SecurityContext *SecurityContext `hcl:"security_context,block"`
	// The `container` block configures the app's container. Its settings override those with the same name outside of
	// the `pod` block.
	Container *Container `hcl:"container,block"`
	Sidecars  []Sidecar  `hcl:"sidecar,block"`
}

// Sidecar adds a container that runs beside the app's container in each pod, such as a proxy.
type Sidecar struct {
	// Image is the name of the sidecar's image.
	Image string `hcl:"image"`
	// The `container` block configures the sidecar's container.
	Container *Container `hcl:"container,block"`
}

// SecurityContext says as which user the processes of a pod run.
type SecurityContext struct {
	// RunAsUser is the user ID of the processes. The default is the user of the image.
	RunAsUser *int `hcl:"run_as_user,optional" json:"runAsUser,omitempty"`
	// RunAsGroup is the group ID of the processes. By default, the container runtime chooses it.
	RunAsGroup *int `hcl:"run_as_group,optional" json:"runAsGroup,omitempty"`
	// RunAsNonRoot makes Kubernetes refuse to start a container that would run as root. The default is false.
	RunAsNonRoot *bool `hcl:"run_as_non_root,optional" json:"runAsNonRoot,omitempty"`
	// FSGroup is the ID of the group that owns the pod's volumes. By default, their group is not changed.
	FSGroup *int `hcl:"fs_group,optional" json:"fsGroup,omitempty"`
}

// Container configures one container of each pod. For the app's container, an attribute that is not set here keeps the
// value that it has outside of the `pod` block, and maps are merged.
type Container struct {
	// Name is the name of the container. The default is `app`, and for sidecars `sidecar-1`, `sidecar-2` and so on.
	Name string `hcl:"name,optional"`
	// Command replaces both the ENTRYPOINT and the CMD of the image. By default, those of the image apply.
	Command []string `hcl:"command,optional"`
	// Args replaces the CMD of the image. By default, that of the image applies.
	Args  []string `hcl:"args,optional"`
	Ports []Port   `hcl:"port,block"`
	// ProbePath is the path to which Kubernetes sends GET requests, as the container's readiness and liveness probes.
	// A sidecar needs a `port` block for it. By default, the container has no probes.
	ProbePath string `hcl:"probe_path,optional"`
	Probe     *Probe `hcl:"probe,block"`
	// StaticEnvironment has environment variables for the container. There are none by default.
	StaticEnvironment map[string]string `hcl:"static_environment,optional"`
	// The `cpu` block says how much CPU the container gets.
	CPU *Range `hcl:"cpu,block"`
	// The `memory` block says how much memory the container gets.
	Memory *Range `hcl:"memory,block"`
	// Resources sets requests and limits of any resource for the container. Its keys are `requests_NAME` and
	// `limits_NAME`, such as `limits_memory`. There are none by default.
	Resources map[string]string `hcl:"resources,optional"`
}

// Port declares a port on which the container listens. The container gets the first such port as `PORT`, unless it is
// the app's container and `service_port` or `static_environment` sets another.
type Port struct {
	// Name is the name by which a Service can refer to the port.
	Name string `hcl:"name" json:"name,omitempty"`
	// Port is the number of the port in the container.
	Port int `hcl:"port" json:"containerPort"`
	// Protocol is `"TCP"`, `"UDP"` or `"SCTP"`. The default is `"TCP"`.
	Protocol string `hcl:"protocol,optional" json:"protocol"`
	// HostPort is a port of the pod's node that leads to this port. By default, no port of the node does.
	HostPort int `hcl:"host_port,optional" json:"hostPort,omitempty"`
	// HostIP is the address of the node on which `host_port` is open. By default, it is open on all addresses.
	HostIP string `hcl:"host_ip,optional" json:"hostIP,omitempty"`
}

// maxReplicas limits the damage of a typo.
const maxReplicas = 1000

// container returns the settings of the app's container, those outside of the pod block included.
func (b *Body) container() *Container {
	c := Container{}
	if b.Pod != nil && b.Pod.Container != nil {
		c = *b.Pod.Container
	}
	c.ProbePath = cmp.Or(c.ProbePath, b.ProbePath)
	c.Probe = cmp.Or(c.Probe, b.Probe)
	c.CPU = cmp.Or(c.CPU, b.CPU)
	c.Memory = cmp.Or(c.Memory, b.Memory)
	c.StaticEnvironment = merge(b.StaticEnvironment, c.StaticEnvironment)
	c.Resources = merge(b.Resources, c.Resources)
	c.setDefaults("app")
	return &c
}

func (c *Container) setDefaults(name string) {
	c.Name = cmp.Or(c.Name, name)
	c.Probe = cmp.Or(c.Probe, &Probe{})
	c.CPU = cmp.Or(c.CPU, &Range{})
	c.Memory = cmp.Or(c.Memory, &Range{})
}

// merge returns a new map with the entries of a and b. If both maps have a key, the value in b wins.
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
		a.MinReplicas = cmp.Or(a.MinReplicas, 1)
		a.CPUPercent = cmp.Or(a.CPUPercent, 80)
		replicas = a.MinReplicas
		if a.MaxReplicas < replicas || a.MaxReplicas > maxReplicas {
			return errs.New(errs.Invalid,
				`use "kubernetes": max_replicas must be from %d to %d, not %d`, replicas, maxReplicas, a.MaxReplicas)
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
			return nil, errs.New(errs.Invalid,
				`use "kubernetes": resources has names such as requests_cpu and limits_memory, not %q`, name)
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
				return nil, errs.New(errs.Invalid,
					`use "kubernetes": %s must be a quantity such as "250m" or "256Mi", not %q`, name, text)
			}
		}
	}
	return object{"requests": requests, "limits": limits}, nil
}
