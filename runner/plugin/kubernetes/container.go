package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// container is a container of a deployment's pods.
type container struct {
	*Container
	// image is the reference of the container's image.
	image string
	// pull is the imagePullPolicy. It is empty for the default of Kubernetes.
	pull string
	// entrypoint says that the image starts the entrypoint.
	entrypoint bool
	resources  object
	// port is the port that the container listens on, or 0 if none is known.
	port int
	// env has the variables besides PORT. Their values are kept in the Secret, because they may be passwords.
	env map[string]string
	// prefix is put in front of the names of these variables in the Secret, which all containers share.
	prefix string
}

// newContainer checks the settings of a container. Variables are those that it gets besides its own.
func newContainer(settings *Container, image string, port int, variables map[string]string) (*container, error) {
	c := &container{Container: settings, image: image, port: port, env: merge(settings.StaticEnvironment, variables)}
	if port != 0 {
		delete(c.env, envPort)
	}
	for i := range c.Ports {
		p := &c.Ports[i]
		p.Protocol = strings.ToUpper(cmp.Or(p.Protocol, "TCP"))
		if !slices.Contains([]string{"TCP", "UDP", "SCTP"}, p.Protocol) {
			return nil, errs.New(errs.Invalid,
				`use "kubernetes": protocol must be TCP, UDP or SCTP, not %q`, p.Protocol)
		}
	}
	var err error
	c.resources, err = settings.requirements()
	return c, err
}

// sidecars returns the containers that run beside the app's container. They do not get the entrypoint's token,
// because a sidecar that started the entrypoint would count as another instance.
func (b *Body) sidecars() ([]*container, error) {
	if b.Pod == nil {
		return nil, nil
	}
	var all []*container
	for i, s := range b.Pod.Sidecars {
		var settings Container
		port := 0
		if s.Container != nil {
			settings = *s.Container
		}
		settings.setDefaults(fmt.Sprintf("sidecar-%d", i+1))
		if len(settings.Ports) > 0 {
			port = settings.Ports[0].Port
		}
		if settings.ProbePath != "" && port == 0 {
			return nil, errs.New(errs.Invalid,
				`use "kubernetes": the sidecar %s has a probe_path, but no port: add a port block`, settings.Name)
		}
		c, err := newContainer(&settings, s.Image, port, nil)
		if err != nil {
			return nil, err
		}
		c.prefix = fmt.Sprintf("sidecar-%d.", i+1)
		all = append(all, c)
	}
	return all, nil
}

// spec returns the container for the API. Secret is the name of the Secret with its environment.
func (c *container) spec(secret string) object {
	spec := object{
		"name":      c.Name,
		"image":     c.image,
		"resources": c.resources,
		"env":       c.environment(secret),
		// Status shows the last lines of a container that has failed.
		"terminationMessagePolicy": "FallbackToLogsOnError",
	}
	if ports := c.ports(); len(ports) > 0 {
		spec["ports"] = ports
	}
	if c.pull != "" {
		spec["imagePullPolicy"] = c.pull
	}
	if len(c.Command) > 0 {
		// The command replaces the image's ENTRYPOINT, so it must start the entrypoint again.
		spec["command"] = c.Command
		if c.entrypoint {
			spec["command"] = image.AddEntrypoint(c.Command)
		}
	}
	if len(c.Args) > 0 {
		spec["args"] = c.Args
	}
	if c.ProbePath != "" {
		readiness := object{
			"httpGet":             object{"path": c.ProbePath, "port": c.port},
			"initialDelaySeconds": cmp.Or(c.Probe.InitialDelay, 5),
			"timeoutSeconds":      cmp.Or(c.Probe.Timeout, 5),
		}
		liveness := maps.Clone(readiness)
		liveness["failureThreshold"] = cmp.Or(c.Probe.FailureThreshold, 30)
		spec["readinessProbe"] = readiness
		spec["livenessProbe"] = liveness
	}
	return spec
}

// environment returns the container's variables, which refer to the Secret.
func (c *container) environment(secret string) []object {
	all := []object{}
	if c.port != 0 {
		all = append(all, object{"name": envPort, "value": strconv.Itoa(c.port)})
	}
	if _, set := c.env[plugin.EnvMachine]; c.entrypoint && !set {
		fromNode := object{"fieldRef": object{"fieldPath": "spec.nodeName"}}
		all = append(all, object{"name": plugin.EnvMachine, "valueFrom": fromNode})
	}
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		fromSecret := object{"secretKeyRef": object{"name": secret, "key": c.prefix + name}}
		all = append(all, object{"name": name, "valueFrom": fromSecret})
	}
	return all
}

// ports returns the ports that the container declares. The port that it gets as PORT is always among them.
func (c *container) ports() []Port {
	if c.port == 0 || slices.ContainsFunc(c.Ports, func(p Port) bool { return p.Port == c.port }) {
		return c.Ports
	}
	return append(slices.Clone(c.Ports), Port{Port: c.port, Protocol: "TCP"})
}
