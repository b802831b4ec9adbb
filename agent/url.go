package agent

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"waypoint/agent/edge"
	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/link"
	"waypoint/internal/task"
)

// DefaultURLPort is the port of the URL service.
const DefaultURLPort = "9704"

// URLConfig configures the ports at which the URLs of apps are served. A setting that is empty
// has the value of the node's last start.
type URLConfig struct {
	// Addr is host:port, or PortOff. At first it is port 9704 of the host in Config.Addr. A node
	// that cannot use this default port runs without serving URLs.
	Addr string
	// HTTPAddr is host:port of a second port, without TLS, that redirects to URLs with TLS,
	// or PortOff. At first the node has no such port.
	HTTPAddr string
	// Proxies are the addresses and networks of the proxies that the node trusts to name their
	// clients, separated by commas, or PortOff. At first no proxy is trusted.
	Proxies string
	// DNSAddr is host:port at which the node answers for the cluster's domain, or PortOff. At
	// first the node has no such port.
	DNSAddr string
	// PublicAddrs are the IP addresses at which visitors reach the node, separated by commas,
	// or PublicAuto. At first it is PublicAuto.
	PublicAddrs string
}

func parseProxies(text string) ([]netip.Prefix, error) {
	if text == "" || text == PortOff {
		return nil, nil
	}
	var list []netip.Prefix
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		prefix, err := netip.ParsePrefix(part)
		if addr, addrErr := netip.ParseAddr(part); addrErr == nil {
			prefix, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q is neither an IP address nor a network like 10.0.0.0/8", part)
		}
		list = append(list, prefix)
	}
	return list, nil
}

// newEdge makes the URL service.
func (a *Agent) newEdge(store *state.Store) (*edge.Edge, error) {
	proxies, err := parseProxies(a.cluster.Settings().URLProxies)
	if err != nil {
		return nil, err
	}
	a.links = link.NewPool(a.cluster.Identity.Certificate)
	a.urls.queues = make(chan *nodepb.Queue, maxUntoldQueues)
	return edge.New(edge.Config{
		Store:     store,
		Open:      a.cluster.Secrets.Keyring.Open,
		AccessKey: func() ([]byte, error) { return a.cluster.Secrets.Derive("url access") },
		NodeID:    a.cluster.Self.GetId(),
		Port:      a.urlPort(),
		Proxies:   proxies,
		Now:       a.cluster.Consensus.Clock.Now,
		HeldStep:  a.cluster.Consensus.Clock.HeldStep,
		Logger:    a.logger.Named("edge"),
		Connect: func(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error) {
			if port != 0 && store.Read().Deployment(instance.GetDeploymentId()).GetService().GetOwnAddress() {
				// The entrypoint would otherwise take the visitor for "waypoint port-forward", and use loopback.
				return a.tunnels.ConnectPublished(ctx, a.newestRow(instance), port)
			}
			return a.tunnels.Connect(ctx, a.newestRow(instance), port)
		},
		Confirm:  a.confirmWrites,
		Activity: a.activity,
		WebURL:   func() string { return a.webURL(store.Read()) },
		UI:       a.http.uiForEdge(),
		Webhooks: a.webhooks(store),
		Collect:  a.appLogs.Add,
		Queues:   a.urls.queues,
		CaughtUp: a.cluster.Consensus.Clock.WhenSynced(),
		IsCutOff: a.cluster.Membership.Health.IsCutOff,
	}), nil
}

// newestRow prefers the row of this node's session with an instance: without a quorum, the row in the state may be
// older.
func (a *Agent) newestRow(instance *deploymentpb.Instance) *deploymentpb.Instance {
	return cmp.Or(a.instances.Row(instance.GetId()), instance)
}

// serveURLs answers requests until the edge is shut down. It returns, and ends running requests, when ctx ends.
func (a *Agent) serveURLs(ctx context.Context) error {
	var ports []func(context.Context) error
	if l := a.urls.listener; l != nil {
		ports = append(ports, func(context.Context) error { return a.edge.Run(ctx, l) })
		ports = append(ports, a.tellOfQueues)
		sampler := &edge.Sampler{Edge: a.edge, History: &a.instances.Usage.Traffic}
		ports = append(ports, sampler.Run)
	}
	if l := a.urls.redirect.listener; l != nil {
		ports = append(ports, func(context.Context) error { return a.edge.RunRedirect(ctx, l) })
	}
	if a.appPorts != nil {
		ports = append(ports, a.appPorts.Run)
	}
	return task.Run(ctx, ports...)
}

// urlPort returns the port in the URLs that this node shows. A node that serves no URLs returns the
// default port, at which other nodes may serve them.
func (a *Agent) urlPort() string {
	if a.urls.listener == nil {
		return DefaultURLPort
	}
	return strconv.Itoa(a.urls.listener.Addr().(*net.TCPAddr).Port)
}
