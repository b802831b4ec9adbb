package kubernetes

import (
	"cmp"
	"net"
	"strconv"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// ReleaseBody is the body of use "kubernetes" in a release block.
type ReleaseBody struct {
	Kubeconfig   string              `hcl:"kubeconfig,optional"`    // default: that of the deployment
	Context      string              `hcl:"context,optional"`       // default: that of the deployment
	Namespace    string              `hcl:"namespace,optional"`     // must be that of the deployment, which is the default
	LoadBalancer bool                `hcl:"load_balancer,optional"` // the Service gets an address outside of the cluster
	Port         int                 `hcl:"port,optional"`          // of the Service; default: 80
	NodePort     int                 `hcl:"node_port,optional"`     // port on all nodes that leads to the Service; -1: Kubernetes chooses one
	Ports        []map[string]string `hcl:"ports,optional"`         // instead of port and node_port, with the keys port, target_port (default: the app's PORT), node_port and name
	Annotations  map[string]string   `hcl:"annotations,optional"`   // of the Service
	Ingress      *Ingress            `hcl:"ingress,block"`          // ingress "http": directs HTTP requests from outside of the cluster to the Service
}

// Ingress directs HTTP requests from outside of the cluster to the Service.
type Ingress struct {
	Kind        string            `hcl:"kind,label"`         // "http"
	Class       string            `hcl:"class,optional"`     // name of the IngressClass, such as "nginx"; default: the cluster's default class
	Host        string            `hcl:"host,optional"`      // default: all
	Path        string            `hcl:"path,optional"`      // default: /
	PathType    string            `hcl:"path_type,optional"` // Prefix (default), Exact or ImplementationSpecific
	Default     bool              `hcl:"default,optional"`   // also gets the requests that no Ingress is for
	Annotations map[string]string `hcl:"annotations,optional"`
	TLS         *TLS              `hcl:"tls,block"` // certificate for HTTPS
}

// TLS is the certificate of an Ingress.
type TLS struct {
	Hosts      []string `hcl:"hosts,optional" json:"hosts,omitempty"`            // that the certificate is for; default: the host of the Ingress
	SecretName string   `hcl:"secret_name,optional" json:"secretName,omitempty"` // of the Secret with the certificate
}

// url returns the URL of the app at a host, which is that of the Ingress or the load balancer.
// Port is that of the Service.
func (b *ReleaseBody) url(host string, port int) string {
	scheme, path := "http://", ""
	switch i := b.Ingress; {
	case i != nil:
		path = i.Path
		if i.TLS != nil {
			scheme = "https://"
		}
	case port == 443:
		scheme = "https://"
	case port != 80:
		host = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return scheme + host + path
}

// publicMetadata returns the metadata of an app's Service or Ingress.
func publicMetadata(d *plugin.Deployment, annotations map[string]string) object {
	return object{
		"name": serviceName(d.App), "labels": labels(d.App, d.Sequence),
		"annotations": merge(annotations, map[string]string{annotationApp: owner(d.App)}),
	}
}

// service returns the Service that directs traffic to a deployment.
func (b *ReleaseBody) service(d *plugin.Deployment, ports []object) object {
	kind := "ClusterIP"
	for _, p := range ports {
		if _, ok := p["nodePort"]; ok || b.NodePort != 0 {
			kind = "NodePort"
		}
	}
	if b.LoadBalancer {
		kind = "LoadBalancer"
	}
	return object{"apiVersion": "v1", "kind": "Service", "metadata": publicMetadata(d, b.Annotations), "spec": object{
		"type": kind, "selector": selector(d.ID), "ports": ports,
	}}
}

// ports returns the ports of the Service. App is the port that the app listens on.
func (b *ReleaseBody) ports(app int) ([]object, error) {
	wanted := b.Ports
	if len(wanted) == 0 {
		wanted = []map[string]string{{"port": strconv.Itoa(cmp.Or(b.Port, 80))}}
		if b.NodePort > 0 {
			wanted[0]["node_port"] = strconv.Itoa(b.NodePort)
		}
	}
	var all []object
	for _, p := range wanted {
		made := object{"protocol": "TCP", "name": cmp.Or(p["name"], "port-"+p["port"]), "targetPort": app}
		for key, text := range p {
			name, known := map[string]string{"port": "port", "node_port": "nodePort", "target_port": "targetPort", "name": ""}[key]
			number, err := strconv.Atoi(text)
			switch {
			case !known:
				return nil, errs.New(errs.Invalid, `use "kubernetes": ports has the keys port, target_port, node_port and name, not %q`, key)
			case name == "":
			case err == nil && number >= 1 && number <= 65535:
				made[name] = number
			case key == "target_port" && err != nil:
				made[name] = text // the name of a port of the container
			default:
				return nil, errs.New(errs.Invalid, `use "kubernetes": %s must be from 1 to 65535, not %q`, key, text)
			}
		}
		if made["port"] == nil {
			return nil, errs.New(errs.Invalid, `use "kubernetes": ports: %v has no port`, p)
		}
		all = append(all, made)
	}
	return all, nil
}

// object returns the Ingress for a port of the app's Service.
func (i *Ingress) object(d *plugin.Deployment, port any) object {
	backend := object{"service": object{"name": serviceName(d.App), "port": object{"number": port}}}
	rule := object{"http": object{"paths": []object{
		{"path": cmp.Or(i.Path, "/"), "pathType": cmp.Or(i.PathType, "Prefix"), "backend": backend},
	}}}
	if i.Host != "" {
		rule["host"] = i.Host
	}
	spec := object{"rules": []object{rule}}
	if i.Default {
		spec["defaultBackend"] = backend
	}
	if i.Class != "" {
		spec["ingressClassName"] = i.Class
	}
	if i.TLS != nil {
		tls := *i.TLS
		if len(tls.Hosts) == 0 && i.Host != "" { // controllers choose the certificate by them, and cert-manager orders it
			tls.Hosts = []string{i.Host}
		}
		spec["tls"] = []TLS{tls}
	}
	return object{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": publicMetadata(d, i.Annotations), "spec": spec}
}
