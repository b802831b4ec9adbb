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
	// Kubeconfig is the path of a kubeconfig file. The default is the file that the deployment has used.
	Kubeconfig string `hcl:"kubeconfig,optional"`
	// Context is the context of the kubeconfig to use. The default is the context that the deployment has used.
	Context string `hcl:"context,optional"`
	// Namespace is the namespace of the Service. It must be the namespace of the deployment, which is also the default.
	Namespace string `hcl:"namespace,optional"`
	// LoadBalancer gives the Service an address outside of the Kubernetes cluster. The default is false.
	LoadBalancer bool `hcl:"load_balancer,optional"`
	// Port is the port of the Service, which leads to the app's port. The default is 80.
	Port int `hcl:"port,optional"`
	// NodePort is a port on all nodes that leads to the Service. With -1, Kubernetes chooses the port. By default,
	// no such port is requested.
	NodePort int `hcl:"node_port,optional"`
	// Ports gives the Service several ports, instead of `port` and `node_port`. Each map has the key `port`, and may
	// have `node_port`, `name` and `target_port`, whose default is the app's port. By default, the Service has one
	// port.
	Ports []map[string]string `hcl:"ports,optional"`
	// Annotations are the annotations of the Service. There are none by default.
	Annotations map[string]string `hcl:"annotations,optional"`
	Ingress     *Ingress          `hcl:"ingress,block"`
}

// Ingress directs HTTP requests from outside of the Kubernetes cluster to the Service. The block needs a label, as in
// `ingress "http" {...}`.
type Ingress struct {
	Kind string `hcl:"kind,label"`
	// Class is the name of the IngressClass, such as `"nginx"`. By default, the cluster's default class is used.
	Class string `hcl:"class,optional"`
	// Host is the hostname whose requests the Ingress gets. By default, it gets the requests for all hostnames.
	Host string `hcl:"host,optional"`
	// Path is the path whose requests the Ingress gets. The default is `"/"`.
	Path string `hcl:"path,optional"`
	// PathType says how `path` is matched: `"Prefix"`, `"Exact"` or `"ImplementationSpecific"`.
	// The default is `"Prefix"`.
	PathType string `hcl:"path_type,optional"`
	// Default makes the Service also get the requests that no rule of any Ingress matches. The default is false.
	Default bool `hcl:"default,optional"`
	// Annotations are the annotations of the Ingress. There are none by default.
	Annotations map[string]string `hcl:"annotations,optional"`
	TLS         *TLS              `hcl:"tls,block"`
}

// TLS names the certificate with which the Ingress serves HTTPS.
type TLS struct {
	// Hosts are the hostnames that the certificate is for. The default is `host` of the Ingress.
	Hosts []string `hcl:"hosts,optional" json:"hosts,omitempty"`
	// SecretName is the name of the Secret with the certificate and its key. By default, the ingress controller
	// chooses the certificate.
	SecretName string `hcl:"secret_name,optional" json:"secretName,omitempty"`
}

// url returns the URL of the app at a host, which is that of the Ingress or the load balancer.
// Port is that of the Service.
func (b *ReleaseBody) url(host string, port int) string {
	scheme := "http://"
	path := ""
	switch {
	case b.Ingress != nil:
		path = b.Ingress.Path
		if b.Ingress.TLS != nil {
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
		"name":        serviceName(d.App),
		"labels":      labels(d.App, d.Sequence),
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
	return object{
		"apiVersion": "v1",
		"kind":       "Service",
		"metadata":   publicMetadata(d, b.Annotations),
		"spec":       object{"type": kind, "selector": selector(d.ID), "ports": ports},
	}
}

// ports returns the ports of the Service. AppPort is the port that the app listens on.
func (b *ReleaseBody) ports(appPort int) ([]object, error) {
	wanted := b.Ports
	if len(wanted) == 0 {
		wanted = []map[string]string{{"port": strconv.Itoa(cmp.Or(b.Port, 80))}}
		if b.NodePort > 0 {
			wanted[0]["node_port"] = strconv.Itoa(b.NodePort)
		}
	}
	var all []object
	for _, entry := range wanted {
		port, err := servicePort(entry, appPort)
		if err != nil {
			return nil, err
		}
		all = append(all, port)
	}
	return all, nil
}

// servicePort converts an entry of the attribute ports to a port of a Service.
func servicePort(entry map[string]string, appPort int) (object, error) {
	fields := map[string]string{"port": "port", "node_port": "nodePort", "target_port": "targetPort"}
	port := object{"protocol": "TCP", "name": cmp.Or(entry["name"], "port-"+entry["port"]), "targetPort": appPort}
	for key, text := range entry {
		if key == "name" {
			continue
		}
		field, known := fields[key]
		number, err := strconv.Atoi(text)
		switch {
		case !known:
			return nil, errs.New(errs.Invalid,
				`use "kubernetes": ports has the keys port, target_port, node_port and name, not %q`, key)
		case err == nil && number >= 1 && number <= 65535:
			port[field] = number
		case key == "target_port" && err != nil:
			port[field] = text // The text is the name of a port of the container.
		default:
			return nil, errs.New(errs.Invalid, `use "kubernetes": %s must be from 1 to 65535, not %q`, key, text)
		}
	}
	if port["port"] == nil {
		return nil, errs.New(errs.Invalid, `use "kubernetes": ports: %v has no port`, entry)
	}
	return port, nil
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
		// Controllers choose the certificate by these hosts, and cert-manager orders it for them.
		if len(tls.Hosts) == 0 && i.Host != "" {
			tls.Hosts = []string{i.Host}
		}
		spec["tls"] = []TLS{tls}
	}
	return object{
		"apiVersion": "networking.k8s.io/v1",
		"kind":       "Ingress",
		"metadata":   publicMetadata(d, i.Annotations),
		"spec":       spec,
	}
}
