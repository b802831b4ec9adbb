package compose

import (
	"maps"
	"regexp"
	"slices"
	"strings"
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

var (
	traefikPort       = regexp.MustCompile(`^traefik\.(http\.services\.[^.]+\.loadbalancer\.server\.)?port$`)
	traefikScheme     = regexp.MustCompile(`^traefik\.(http\.services\.[^.]+\.loadbalancer\.server\.scheme|protocol)$`)
	traefikRule       = regexp.MustCompile(`^traefik\.(http\.routers\.[^.]+|frontend)\.rule$`)
	traefikMiddleware = regexp.MustCompile(`^traefik\.http\.routers\.[^.]+\.middlewares$`)
	traefikDefinition = regexp.MustCompile(`^traefik\.http\.middlewares\.([^.]+)\.([^.]+)`)
	traefikOldGuard   = regexp.MustCompile(`^traefik\.frontend\.(auth|whitelist)`)
	traefikRuleGuard  = regexp.MustCompile(`(?i)\b(ClientIP|Headers?(Regexp)?)\(`)
	traefikHost       = regexp.MustCompile("Host(?:\\(`|:)([\\w.-]+)")

	caddySite     = regexp.MustCompile(`^caddy(_\d+)?$`)
	caddyProxy    = regexp.MustCompile(`^caddy(_\d+)?\.(.+\.)?(\d+_)?reverse_proxy(_\d+)?$`)
	caddyGuard    = regexp.MustCompile(`^caddy(_\d+)?\..*(auth|import|_ip\b|abort)`)
	caddyUpstream = regexp.MustCompile(`\{\{\s*upstreams\s*("?https?"?)?\s*(\d*)\s*\}\}`)
	caddyHost     = regexp.MustCompile(`[\w-]+(\.[\w-]+)+`)
)

// harmlessMiddlewares lists the kinds of Traefik's middlewares that keep no visitor out.
const harmlessMiddlewares = "addprefix buffering circuitbreaker compress contenttype errors headers inflightreq " +
	"ratelimit redirectregex redirectscheme replacepath replacepathregex retry stripprefix stripprefixregex"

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

// addHarmless adds the names of the harmless middlewares that labels define to a set.
func addHarmless(set map[string]bool, labels map[string]string) {
	for name := range labels {
		found := traefikDefinition.FindStringSubmatch(name)
		if found != nil && slices.Contains(strings.Fields(harmlessMiddlewares), found[2]) {
			set[found[1]] = true
		}
	}
}

// traefikRoute returns what labels tell Traefik about HTTP, or nil. Any middleware that is not known to be harmless may
// be what keeps strangers out.
func traefikRoute(labels map[string]string, harmless map[string]bool) *route {
	if strings.EqualFold(labels["traefik.enable"], "false") {
		return nil
	}
	r := &route{source: "Traefik's labels"}
	isRouted := false
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(labels))) { // The first name wins.
		value := labels[name]
		switch {
		case traefikPort.MatchString(name):
			isRouted = true
			r.port = parsePort(value)
		case traefikRule.MatchString(name):
			isRouted = true
			if found := traefikHost.FindStringSubmatch(value); found != nil {
				r.host = found[1]
			}
			if found := traefikRuleGuard.FindStringSubmatch(value); found != nil {
				r.obstacle = "Traefik's rule with " + found[1] + " may keep visitors out"
			}
		case strings.HasSuffix(name, ".service") && strings.HasSuffix(value, "@internal"):
			return nil // The route leads to Traefik's own dashboard.
		case traefikScheme.MatchString(name) && value == "https":
			r.obstacle = "it expects TLS from its proxy"
		case traefikOldGuard.MatchString(name):
			r.obstacle = "Traefik would keep visitors out with " + name
		case traefikMiddleware.MatchString(name):
			for _, middleware := range strings.Fields(strings.ReplaceAll(value, ",", " ")) {
				if short, _, _ := strings.Cut(strings.ToLower(middleware), "@"); !harmless[short] {
					r.obstacle = "Traefik's middleware " + middleware + " may keep visitors out"
				}
			}
		}
	}
	if !isRouted {
		return nil
	}
	return r
}

// caddyRoute returns what labels tell caddy-docker-proxy, or nil.
func caddyRoute(labels map[string]string) *route {
	r := &route{source: "Caddy's labels"}
	isRouted := false
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(labels))) { // The first name wins.
		upstream := caddyUpstream.FindStringSubmatch(labels[name])
		switch {
		case caddySite.MatchString(name):
			r.host = caddyHost.FindString(labels[name])
		case caddyProxy.MatchString(name) && upstream != nil:
			isRouted = true
			r.port = 80
			if upstream[2] != "" {
				r.port = parsePort(upstream[2])
			}
			if strings.Contains(upstream[1], "https") {
				r.obstacle = "it expects TLS from its proxy"
			}
		case caddyGuard.MatchString(name):
			r.obstacle = "Caddy may keep visitors out with " + name
		}
	}
	if !isRouted {
		return nil
	}
	return r
}
