package oldhost

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

// Domain is a host, maybe with a path, under which the old host's proxy serves a service.
type Domain struct {
	Name    string `json:"name"`
	Service string `json:"app"`
}

var (
	traefikRule = regexp.MustCompile(`^traefik\.http\.routers\.[^.]+\.rule$`)
	traefikHost = regexp.MustCompile(`(?:^|[^!])Host\([^)]*`)
	traefikPath = regexp.MustCompile("(?:^|[^!])Path(?:Prefix)?\\([`\"]([^`\"]*)")
	hostName    = regexp.MustCompile(`[\w*-]+(\.[\w-]+)+`)
	caddySite   = regexp.MustCompile(`^caddy(_\d+)?$`)
)

// domainsOf reads what a container tells Traefik, or else caddy-docker-proxy and nginx-proxy. Coolify writes labels for
// two proxies, and only those for Traefik have the paths beside the hosts.
func domainsOf(c container) (domains []Domain) {
	var names, others []string
	for key, value := range c.Config.Labels {
		if caddySite.MatchString(key) {
			others = append(others, hostName.FindAllString(value, -1)...)
		}
		if traefikRule.MatchString(key) && c.Config.Labels["traefik.enable"] != "false" {
			names = append(names, namesInRule(value)...)
		}
	}
	for _, entry := range c.Config.Env {
		if hosts, found := strings.CutPrefix(entry, "VIRTUAL_HOST="); found {
			others = append(others, hostName.FindAllString(hosts, -1)...)
		}
	}
	if len(names) == 0 {
		names = others
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		domains = append(domains, Domain{Name: name, Service: c.service()})
	}
	return domains
}

func namesInRule(rule string) (names []string) {
	paths := traefikPath.FindAllStringSubmatch(rule, -1)
	for _, host := range hostName.FindAllString(strings.Join(traefikHost.FindAllString(rule, -1), " "), -1) {
		if len(paths) == 0 {
			names = append(names, host)
		}
		for _, path := range paths {
			names = append(names, host+strings.TrimSuffix(path[1], "/"))
		}
	}
	return names
}

// planVisitors plans the domains of the services, whose other attributes are final.
func (p *planner) planVisitors(_ context.Context, containers []container) error {
	for _, c := range containers {
		p.Domains = append(p.Domains, domainsOf(c)...)
	}
	return nil
}
