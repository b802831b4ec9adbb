package compose

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// databases lists the images of databases by the last part of their names. They get no URL, whatever they publish.
const databases = "postgres postgresql postgis pgvector timescaledb timescaledb-ha pgbouncer " +
	"mysql mysql-server mariadb percona-server mongo mongodb " +
	"redis redismod redis-stack-server valkey keydb dragonfly memcached cassandra scylla couchdb cockroach " +
	"elasticsearch opensearch clickhouse-server etcd"

// caches lists those databases that are often run without a volume on purpose.
const caches = "redis valkey memcached keydb redismod"

// isImage reports whether the service pulls an image with one of these names, which are separated by spaces.
func (s *service) isImage(names string) bool {
	name := path.Base(s.vars.value(s.config.Image))
	name, _, _ = strings.Cut(strings.ReplaceAll(name, "@", ":"), ":")
	return s.config.Build == nil && slices.Contains(strings.Fields(names), name)
}

func (s *service) isDatabase() bool { return s.isImage(databases) }

// topology is what the networks of all services mean together.
type topology struct {
	// segmented says that the networks keep services apart, or away from the outside. Otherwise one common network is
	// enough.
	segmented bool
	owners    map[string]bool     // the services whose network another service uses
	links     map[string][]string // the names under which other services link to a service
}

// topology looks at all services, whichever profiles are selected. It does that only once.
func (t *translator) topology() *topology {
	if t.networks != nil {
		return t.networks
	}
	t.networks = &topology{owners: map[string]bool{}, links: map[string][]string{}}
	for name, config := range t.project.Services {
		t.networks.owners[t.serviceNamed(name).networkOwner()] = true
		for _, link := range config.Links {
			if target, alias, ok := strings.Cut(link, ":"); ok {
				t.networks.links[target] = append(t.networks.links[target], alias)
			}
		}
	}
	all := slices.Collect(maps.Values(t.project.AllServices()))
	all = slices.DeleteFunc(all, func(s types.ServiceConfig) bool { return len(s.Networks) == 0 })
	t.networks.segmented = slices.ContainsFunc(all, func(a types.ServiceConfig) bool {
		isApart := func(b types.ServiceConfig) bool { return !shareNetwork(a, b) }
		return t.isIsolated(a) || slices.ContainsFunc(all, isApart)
	})
	return t.networks
}

// isIsolated reports whether all networks of a service are internal.
func (t *translator) isIsolated(s types.ServiceConfig) bool {
	for key := range s.Networks {
		if network := t.project.Networks[key]; !network.Internal || bool(network.External) {
			return false
		}
	}
	return true
}

// writeNames writes the names by which other apps find this app, its segments of the network, and how it finds names.
func (s *service) writeNames(w *writer) {
	c := s.config
	if s.networkOwner() != "" {
		// The engine refuses these settings for such a container, and other containers do not find it by its names.
		for _, name := range attributesOf(c) {
			if slices.Contains([]string{"hostname", "extra_hosts", "dns", "dns_search", "dns_opt"}, name) {
				s.warn(name+" has no effect: that of service "+s.networkOwner()+" applies", name)
			}
		}
		return
	}
	w.text("hostname", c.Hostname)
	w.set("aliases", list(s.aliases(), s.vars.nameExpression))
	segments, internal := s.segments()
	w.set("segments", list(segments, quote))
	w.set("internal_segments", list(internal, quote))
	w.set("extra_hosts", list(slices.Sorted(slices.Values(c.ExtraHosts.AsList(":"))), quote))
	w.set("dns", s.nonEmpty(c.DNS))
	w.set("dns_search", s.nonEmpty(c.DNSSearch))
	w.set("dns_options", s.nonEmpty(c.DNSOpts))
}

// nonEmpty returns the expression for a list without the items that are empty because a variable has no value.
func (s *service) nonEmpty(items []string) string {
	isEmpty := func(item string) bool { return s.vars.value(item) == "" }
	return list(slices.DeleteFunc(slices.Clone(items), isEmpty), s.vars.expression)
}

// externalNetworks returns the networks of the service that are not the project's, by their names in the engine.
func (s *service) externalNetworks() (names []string) {
	mode := s.networkMode()
	if !slices.Contains([]string{"", "bridge", "default", "host", "none"}, mode) && !strings.Contains(mode, ":") {
		return []string{mode}
	}
	for _, key := range slices.Sorted(maps.Keys(s.config.Networks)) {
		if network := s.project.Networks[key]; network.External {
			names = append(names, network.Name)
		}
	}
	return names
}

// segments returns the service's networks as ordinary and internal segments of the project's network. Both are empty if
// the common network will do.
func (s *service) segments() (ordinary, internal []string) {
	own := []string{"only-" + s.config.Name}
	switch {
	case s.networkMode() == "none":
		return nil, own
	case s.networkMode() == "host" || !s.topology().segmented:
		return nil, nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.config.Networks)) {
		switch network := s.project.Networks[key]; {
		case bool(network.External):
		case network.Internal:
			internal = append(internal, key)
		default:
			ordinary = append(ordinary, key)
		}
	}
	if len(ordinary)+len(internal) == 0 {
		return own, nil
	}
	return ordinary, internal
}

func shareNetwork(a, b types.ServiceConfig) bool {
	for key := range a.Networks {
		if _, shared := b.Networks[key]; shared {
			return true
		}
	}
	return false
}

func (s *service) checkNetworks() {
	if mode := s.networkMode(); mode == "bridge" || mode == "default" {
		s.warn("network_mode has no effect", "network_mode")
	}
	for _, key := range slices.Sorted(maps.Keys(s.config.Networks)) {
		for _, name := range attributesOf(s.config.Networks[key]) {
			switch name {
			case "aliases":
			case "priority", "gw_priority":
				s.warn(name+" has no effect", "networks", key, name)
			default:
				s.refuse(name+" has no counterpart: remove it, and use the names of services", "networks", key, name)
			}
		}
	}
}

// aliases returns the sorted names that the service has in its networks besides its own.
func (s *service) aliases() []string {
	c := s.config
	aliases := append([]string{c.ContainerName, c.Hostname}, s.topology().links[c.Name]...)
	for _, network := range c.Networks {
		if network != nil {
			aliases = append(aliases, network.Aliases...)
		}
	}
	aliases = slices.DeleteFunc(aliases, func(name string) bool { return name == "" || name == c.Name })
	return slices.Compact(slices.Sorted(slices.Values(aliases)))
}
