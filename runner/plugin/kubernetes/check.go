package kubernetes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Check implements plugin.Checker.
func (b *Body) Check(req *plugin.CheckRequest) error {
	if req.LacksImage() {
		return errs.New(errs.Invalid,
			`use "kubernetes": the build makes no container image: build with use "docker" or "files"`)
	}
	if _, err := kubeconfigPath(req.App, b.Kubeconfig); err != nil {
		return err
	}
	if b.Autoscale != nil && !req.Knows("max_replicas") {
		b.Autoscale.MaxReplicas = maxReplicas
	}
	if err := b.setReplicas(); err != nil {
		return err
	}
	containers, err := b.knownContainers(req)
	if err != nil {
		return err
	}
	var r rules
	r.text("namespace", b.Namespace, validation.IsDNS1123Label)
	r.text("service_account", b.ServiceAccount, validation.IsDNS1123Subdomain)
	for _, name := range slices.Sorted(maps.Keys(b.Labels)) {
		r.text("the label", name, validation.IsQualifiedName)
		r.text("the value of label "+name, b.Labels[name], validation.IsValidLabelValue)
	}
	for _, c := range containers {
		r.text("the container's name", c.Name, validation.IsDNS1123Label)
		for _, p := range c.Ports {
			r.text("the port's name", p.Name, validation.IsValidPortName)
			r.port("port", p.Port)
			r.port("host_port", p.HostPort)
		}
	}
	return r.err
}

// knownContainers returns the containers of a body that may be incomplete, without their images.
func (b *Body) knownContainers(req *plugin.CheckRequest) ([]*container, error) {
	settings := b.container()
	l := &launch{req: &plugin.DeployRequest{Port: req.Port}, body: b}
	if _, err := l.setPort(settings); err != nil {
		return nil, err
	}
	app, err := newContainer(settings, "", l.port, nil)
	// While the ports are not known, a sidecar would seem to have none, and its probe_path would be refused.
	if err != nil || !req.Knows("port") {
		return []*container{app}, err
	}
	sidecars, err := b.sidecars()
	return append(sidecars, app), err
}

// Check implements plugin.Checker.
func (b *ReleaseBody) Check(req *plugin.CheckRequest) error {
	deploy, isKubernetes := req.Platform.(*Body)
	switch {
	case req.Platform == nil:
	case !isKubernetes:
		return errs.New(errs.Invalid, `use "kubernetes": the app does not run in Kubernetes: `+
			`use "kubernetes" in the deploy block too, or remove the release block`)
	case deploy.Namespace != "" && b.Namespace != "" && b.Namespace != deploy.Namespace:
		return errs.New(errs.Invalid, `use "kubernetes": the Service must be in the namespace of the deploy block, `+
			`%s, not in %s`, deploy.Namespace, b.Namespace)
	}
	if _, err := kubeconfigPath(req.App, b.Kubeconfig); err != nil {
		return err
	}
	if _, err := b.ports(plugin.DefaultPort); err != nil {
		return err
	}
	ingress := b.Ingress
	if ingress == nil {
		return nil
	}
	if !slices.Contains([]string{"", "Prefix", "Exact", "ImplementationSpecific"}, ingress.PathType) {
		return errs.New(errs.Invalid,
			`use "kubernetes": path_type must be Prefix, Exact or ImplementationSpecific, not %q`, ingress.PathType)
	}
	if !strings.HasPrefix(cmp.Or(ingress.Path, "/"), "/") {
		return errs.New(errs.Invalid, `use "kubernetes": path must begin with "/", unlike %q`, ingress.Path)
	}
	var r rules
	r.text("host", strings.TrimPrefix(ingress.Host, "*."), validation.IsDNS1123Subdomain)
	return r.err
}

// rules applies rules of the API server to the values that are set, and keeps the first error.
type rules struct{ err error }

func (r *rules) text(what, value string, rule func(string) []string) {
	if problems := rule(value); value != "" && len(problems) > 0 && r.err == nil {
		problem, _, _ := strings.Cut(problems[0], " (e.g.") // The rest has a regular expression that helps nobody.
		r.err = errs.New(errs.Invalid, `use "kubernetes": %s %q is invalid: %s`, what, value, problem)
	}
}

func (r *rules) port(what string, number int) {
	if (number < 0 || number > 65535) && r.err == nil {
		r.err = errs.New(errs.Invalid, `use "kubernetes": %s must be from 1 to 65535, not %d`, what, number)
	}
}
