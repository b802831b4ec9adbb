package kubernetes

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

const (
	envPort = "PORT"
	// minReadySeconds is how long a pod without a probe must run until it counts as available.
	minReadySeconds = 5
)

// launch is what a deployment runs.
type launch struct {
	req        *plugin.DeployRequest
	body       *Body
	port       int          // the port that the app listens on
	entrypoint bool         // whether the app runs under the entrypoint, which its image must have
	name       string       // the name of the Deployment, the Secret and the autoscaler
	containers []*container // the containers of each pod, beginning with that of the app
}

// newLaunch decodes and checks the body for a deployment.
func newLaunch(req *plugin.DeployRequest) (*launch, error) {
	l := &launch{req: req, body: &Body{}}
	err := req.Body.Decode(l.body, map[string]map[string]string{"artifact": req.Artifact.Values})
	if err != nil {
		return nil, err
	}
	if l.body.Kubeconfig, err = kubeconfigPath(req.App, l.body.Kubeconfig); err != nil {
		return nil, err
	}
	if err := l.body.setReplicas(); err != nil {
		return nil, err
	}
	l.entrypoint = req.Entrypoint.Binary != nil && req.Artifact.Image != nil && req.Artifact.Image.Entrypoint
	l.name = objectName(&plugin.Deployment{App: req.App, ID: req.ID, Sequence: req.Sequence})
	app, err := l.app()
	if err != nil {
		return nil, err
	}
	sidecars, err := l.body.sidecars()
	l.containers = append([]*container{app}, sidecars...)
	return l, err
}

// app returns the container of the app.
func (l *launch) app() (*container, error) {
	settings := l.body.container()
	variables, err := l.setPort(settings)
	if err != nil {
		return nil, err
	}
	image, err := reference(l.req.Artifact)
	if err != nil {
		return nil, err
	}
	if l.entrypoint {
		variables = merge(variables, l.req.Entrypoint.Environment(l.req.ID))
	}
	c, err := newContainer(settings, image, l.port, variables)
	if err != nil {
		return nil, err
	}
	c.entrypoint = l.entrypoint
	if i := l.req.Artifact.Image; i != nil && !i.Pushed {
		c.pull = "IfNotPresent" // No registry has the image, so it can only be on the node already.
	}
	return c, nil
}

// setPort sets the app's port, and returns the entrypoint's variables about other ports.
func (l *launch) setPort(c *Container) (variables map[string]string, err error) {
	l.port = l.body.ServicePort
	if text, ok := c.StaticEnvironment[envPort]; ok && l.port == 0 {
		port, err := strconv.Atoi(text)
		if err != nil {
			return nil, errs.New(errs.Invalid, `use "kubernetes": PORT must be a number, not %q`, text)
		}
		l.port = port
	}
	if l.port == 0 && len(c.Ports) > 0 {
		l.port = c.Ports[0].Port
	}
	l.port = cmp.Or(l.port, l.req.Port)
	if l.port == 0 && l.entrypoint {
		variables = l.choosePort(l.req.Artifact.Image.Ports)
	}
	l.port = cmp.Or(l.port, plugin.DefaultPort)
	if l.port < 1 || l.port > 65535 {
		return nil, errs.New(errs.Invalid, `use "kubernetes": service_port must be from 1 to 65535, not %d`, l.port)
	}
	return variables, nil
}

// choosePort is the part of setPort for an app whose project file names no port. Release 0.1 always gave such an app
// the default port, 3000, and sidecars or a target_port may still name that port.
func (l *launch) choosePort(image plugin.ImagePorts) (variables map[string]string) {
	l.port = image.Port()
	if l.body.Pod != nil && len(l.body.Pod.Sidecars) > 0 {
		l.port = plugin.DefaultPort // A sidecar may be listening on the image's port.
	}
	others := image.Others(l.port, l.req.Serving.Port)
	if len(others) == 0 {
		return nil
	}
	// Probes and the Service connect to PORT, whichever port the app opens.
	forward := slices.Compact([]int{l.port, plugin.DefaultPort})
	return map[string]string{
		plugin.EnvOtherPorts:  plugin.JoinPorts(others),
		plugin.EnvForwardPort: plugin.JoinPorts(forward),
	}
}

// reference returns the name by which a cluster gets an artifact's image: by digest, unless
// the image is only in an engine.
func reference(a *plugin.Artifact) (string, error) {
	i := a.Image
	switch {
	case i == nil && a.Values["name"] != "": // The builder "exec" has named an image.
		return a.Values["name"], nil
	case i == nil:
		return "", errs.New(errs.Invalid, `use "kubernetes": the build has made %s, not a container image: `+
			`add a registry block, or build with use "docker" or "files"`, a.Description)
	case i.Pushed && i.Digest != "" && !strings.Contains(i.Name, "@"):
		return i.Name + "@" + i.Digest, nil
	default:
		return i.Name, nil
	}
}

// target returns what the body says of the cluster.
func (l *launch) target() target {
	return target{Kubeconfig: l.body.Kubeconfig, Context: l.body.Context, Namespace: l.body.Namespace}
}

func (l *launch) metadata() object {
	all := merge(labels(l.req.App, l.req.Sequence), l.body.Labels)
	return object{"name": l.name, "labels": merge(all, selector(l.req.ID))}
}

// secret returns the Secret with the environment of all containers.
func (l *launch) secret() object {
	encoded := object{}
	for _, c := range l.containers {
		for name, value := range c.env {
			encoded[c.prefix+name] = base64.StdEncoding.EncodeToString([]byte(value))
		}
	}
	return object{"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": l.metadata(), "data": encoded}
}

func (l *launch) deployment() object {
	metadata := l.metadata()
	spec := object{
		"replicas": *l.body.Replicas,
		"selector": object{"matchLabels": selector(l.req.ID)},
		"template": object{
			"metadata": object{"labels": metadata["labels"], "annotations": merge(l.body.Annotations, nil)},
			"spec":     l.pod(),
		},
	}
	if l.containers[0].ProbePath == "" {
		spec["minReadySeconds"] = minReadySeconds
	}
	return object{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
}

func (l *launch) pod() object {
	var specs, volumes, mounts []object
	for i, path := range l.body.ScratchPath {
		name := "scratch-" + strconv.Itoa(i+1)
		volumes = append(volumes, object{"name": name, "emptyDir": object{}})
		mounts = append(mounts, object{"name": name, "mountPath": path})
	}
	for _, c := range l.containers {
		spec := c.spec(l.name)
		if len(mounts) > 0 {
			spec["volumeMounts"] = mounts
		}
		specs = append(specs, spec)
	}
	pod := object{"containers": specs}
	if len(volumes) > 0 {
		pod["volumes"] = volumes
	}
	if name := l.body.ImageSecret; name != "" {
		pod["imagePullSecrets"] = []object{{"name": name}}
	}
	if name := l.body.ServiceAccount; name != "" {
		pod["serviceAccountName"] = name
	}
	if l.body.Pod != nil && l.body.Pod.SecurityContext != nil {
		pod["securityContext"] = l.body.Pod.SecurityContext
	}
	return pod
}

func (l *launch) autoscaler() object {
	a := l.body.Autoscale
	cpu := object{"name": "cpu", "target": object{"type": "Utilization", "averageUtilization": a.CPUPercent}}
	return object{
		"apiVersion": "autoscaling/v2",
		"kind":       "HorizontalPodAutoscaler",
		"metadata":   l.metadata(),
		"spec": object{
			"scaleTargetRef": object{"apiVersion": "apps/v1", "kind": "Deployment", "name": l.name},
			"minReplicas":    a.MinReplicas,
			"maxReplicas":    a.MaxReplicas,
			"metrics":        []object{{"type": "Resource", "resource": cpu}},
		},
	}
}
