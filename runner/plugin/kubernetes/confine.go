package kubernetes

import (
	"context"
	"io"

	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
)

// previewContext is the context of the runner's kubeconfig that says where previews run. The project file has no say in
// that, because a pod can use the service accounts and Services of its namespace.
const previewContext = "waypoint-previews"

// Confine implements plugin.Confinable. Labels and annotations can attract traffic, and make operators add secrets.
func (b *Body) Confine(app plugin.App) error {
	p := app.Preview
	if !p.IsFork {
		p.Warn("runs in the namespace of the context " + previewContext + ", which the runner's kubeconfig must have")
		b.Kubeconfig = ""
		b.Context = previewContext
		b.Namespace = ""
	}
	plugin.LeaveOut(p, "service_account", &b.ServiceAccount)
	plugin.LeaveOut(p, "labels", &b.Labels)
	plugin.LeaveOut(p, "annotations", &b.Annotations)
	if b.Pod == nil {
		return nil
	}
	b.Pod.Container.closeHostPorts(p)
	for _, sidecar := range b.Pod.Sidecars {
		sidecar.Container.closeHostPorts(p)
	}
	return nil
}

// Environments implements plugin.EnvironmentSetter.
func (b *Body) Environments() []map[string]string {
	all := []map[string]string{b.StaticEnvironment}
	if b.Pod == nil {
		return all
	}
	if b.Pod.Container != nil {
		all = append(all, b.Pod.Container.StaticEnvironment)
	}
	for _, sidecar := range b.Pod.Sidecars {
		if sidecar.Container != nil {
			all = append(all, sidecar.Container.StaticEnvironment)
		}
	}
	return all
}

func (c *Container) closeHostPorts(p *plugin.Preview) {
	if c == nil {
		return
	}
	for i := range c.Ports {
		plugin.LeaveOut(p, "host_port", &c.Ports[i].HostPort)
		c.Ports[i].HostIP = ""
	}
}

// Confine implements plugin.Confinable. The Service stays inside the cluster, so that visitors pass the URL service.
func (b *ReleaseBody) Confine(app plugin.App) error {
	p := app.Preview
	if !p.IsFork {
		b.Kubeconfig = ""
		b.Context = ""
		b.Namespace = ""
	}
	plugin.LeaveOut(p, "load_balancer", &b.LoadBalancer)
	plugin.LeaveOut(p, "node_port", &b.NodePort)
	plugin.LeaveOut(p, "annotations", &b.Annotations)
	plugin.LeaveOut(p, "ingress", &b.Ingress)
	for _, port := range b.Ports {
		delete(port, "node_port")
	}
	return nil
}

// Admit implements plugin.Confinable. An admin has set up previewContext for previews, so they need no allowance.
func (b *Body) Admit(app plugin.App) error {
	if app.Preview != nil && (target{Kubeconfig: b.Kubeconfig, Context: b.Context}).isForPreviews() {
		return nil
	}
	return app.Require(allowance.RunnerUser, "a kubeconfig of the runner")
}

// Admit implements plugin.Confinable. A release uses the target of its deployment, which reconnectFor checks.
func (*ReleaseBody) Admit(plugin.App) error { return nil }

func (t target) isForPreviews() bool { return t.Kubeconfig == "" && t.Context == previewContext }

// reconnectFor is reconnect for a job that may be confined. A token can record a deployment with any target.
func (t target) reconnectFor(ctx context.Context, output io.Writer) (*cluster, error) {
	refusal := plugin.CheckLogins(ctx)
	switch {
	case refusal == nil:
		return t.reconnect(output)
	case t.isForPreviews():
		return connect(t, output)
	}
	return nil, refusal
}
