package compose

import (
	"strings"

	"waypoint/internal/proxylabels"
)

// route says that a proxy in front of a service is to send it the requests of visitors.
type route struct {
	// port is the service's port. It is 0 if the files leave it to the proxy, which takes a port of the image.
	port uint32
	// fallback is the port to assume if nothing else names one. It may be 0.
	fallback uint32
	// host is the domain under which visitors find the service, if the files name one.
	host string
	// sharesHostOf is another service, of whose host this service gets only the path.
	sharesHostOf, path string
	// obstacle says why a URL would be wrong or less safe than the proxy. It is empty if a URL will do.
	obstacle string
	// source names what in the files says all this, such as "Traefik's labels".
	source string
}

// labels returns the values of the service's labels, also of those for a swarm, by their names in lower case.
func (s *service) labels() map[string]string {
	all := map[string]string{}
	add := func(labels map[string]string) {
		for name, text := range labels {
			all[strings.ToLower(s.vars.value(name))] = s.vars.value(text)
		}
	}
	add(s.config.Labels)
	if s.config.Deploy != nil {
		add(s.config.Deploy.Labels)
	}
	return all
}

// labeledSite returns what the service's labels tell a proxy, or nil.
func (s *service) labeledSite() *proxylabels.Site {
	if site := proxylabels.Traefik(s.labels(), s.middlewares); site != nil {
		return site
	}
	if site := proxylabels.Caddy(s.labels()); site != nil && site.Port != 0 {
		return site
	}
	return nil
}

// labeledRoute returns the route that the service's labels describe, or nil.
func (s *service) labeledRoute() *route {
	site := s.labeledSite()
	if site == nil {
		return nil
	}
	r := &route{source: site.Source, port: site.Port}
	if !strings.Contains(site.Host(), standIn) {
		r.host = site.Host()
	}
	switch guards := site.Guards(); {
	case site.TLS:
		r.obstacle = "it expects TLS from its proxy"
	case len(guards) > 0 && !s.hasGuard():
		r.obstacle = guards[0].Description + " may keep visitors out"
	}
	return r
}
