package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"waypoint/agent/edge/zone"
	"waypoint/api/nodepb"
	"waypoint/errs"
)

// PortOff is the address of a port that the node does not have.
const PortOff = "off"

// nodePort is a port of the node beside that of its API.
type nodePort struct {
	listener net.Listener // nil if the node has no such port
	problem  string       // why the node has no such port although the port is not turned off
}

// urlPorts are the ports of the URL service.
type urlPorts struct {
	nodePort
	redirect nodePort   // redirects to URLs with TLS
	dns      *zone.Port // nil if the node answers no DNS queries

	queues chan *nodepb.Queue // see edge.Config.Queues
}

// openPorts opens the node's ports. It opens the configured ports before the default ones, so that no
// default takes a configured address. Nothing is answered before Run.
func (a *Agent) openPorts(ctx context.Context) (err error) {
	s := a.cluster.Settings()
	host, _, err := net.SplitHostPort(s.Listen)
	if err != nil {
		return fmt.Errorf("read address: %w", err)
	}
	if s.URL == PortOff {
		s.URLHTTP = PortOff
	}
	if a.urls.dns, err = listenDNS(ctx, s.DNS); err != nil {
		return errs.New(errs.Unavailable, "cannot use -dns-addr=%s: %w", s.DNS, err)
	}
	ports := []struct {
		*nodePort
		flag        string
		configured  string // host:port, PortOff, or "" for the default
		defaultPort string // "" if the node has no such port by default
	}{
		{&a.http.nodePort, "-http-addr", s.HTTP, DefaultHTTPPort},
		{&a.urls.nodePort, "-url-addr", s.URL, DefaultURLPort},
		{&a.urls.redirect, "-url-http-addr", s.URLHTTP, ""},
	}
	for _, p := range ports {
		if p.configured == "" || p.configured == PortOff {
			continue
		}
		if p.listener, err = listen(ctx, p.configured); err != nil {
			return errs.New(errs.Unavailable, "cannot use %s=%s: %w", p.flag, p.configured, err)
		}
	}
	for _, p := range ports {
		if p.configured != "" || p.defaultPort == "" {
			continue
		}
		if p.listener, err = listen(ctx, net.JoinHostPort(host, p.defaultPort)); err != nil {
			p.problem = err.Error()
			a.logger.Warn("cannot use a default port: set it to a free one, or to off", "flag", p.flag, "error", err)
		}
	}
	return nil
}

func listen(ctx context.Context, addr string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
}

// closePorts closes the ports of a node that has failed to start.
func (a *Agent) closePorts() error {
	var failures []error
	for _, p := range []nodePort{a.http.nodePort, a.urls.nodePort, a.urls.redirect} {
		if p.listener != nil {
			failures = append(failures, p.listener.Close())
		}
	}
	if a.urls.dns != nil {
		failures = append(failures, a.urls.dns.Close())
	}
	return errors.Join(failures...)
}

// addr returns the address at which others reach the port, or "" if the node has no such port. The
// parameter api is the advertised address of the node's API.
func (p *nodePort) addr(api string) string {
	if p.listener == nil {
		return ""
	}
	bound := p.listener.Addr().(*net.TCPAddr)
	if !bound.IP.IsUnspecified() {
		return bound.String()
	}
	host, _, _ := net.SplitHostPort(api) // Package cluster has made this address, so it is valid.
	return net.JoinHostPort(host, strconv.Itoa(bound.Port))
}
