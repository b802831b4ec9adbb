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

// writeNames writes the names by which other apps find this app, its segments of the network, and its extra hosts.
func (s *service) writeNames(w *writer) {
	c := s.config
	aliases := []string{c.ContainerName, c.Hostname}
	for _, network := range c.Networks {
		if network != nil {
			aliases = append(aliases, network.Aliases...)
		}
	}
	for _, other := range s.project.Services {
		for _, link := range other.Links {
			if alias, ok := strings.CutPrefix(link, c.Name+":"); ok {
				aliases = append(aliases, alias)
			}
		}
	}
	aliases = slices.DeleteFunc(aliases, func(name string) bool { return name == "" || name == c.Name })
	w.text("hostname", c.Hostname)
	w.set("aliases", list(slices.Compact(slices.Sorted(slices.Values(aliases))), quote))
	w.set("segments", list(s.segments(), quote))
	w.set("extra_hosts", list(slices.Sorted(slices.Values(c.ExtraHosts.AsList(":"))), quote))
}

// externalNetworks returns the networks of the service that are not the project's, by their names in the engine.
func (s *service) externalNetworks() (names []string) {
	for _, key := range slices.Sorted(maps.Keys(s.config.Networks)) {
		if network := s.project.Networks[key]; network.External {
			names = append(names, network.Name)
		}
	}
	return names
}

// segments returns the service's networks as segments of the project's network. It returns nil if the networks
// keep no services apart, because one common network is then enough.
func (s *service) segments() (names []string) {
	if !s.isSegmented() {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.config.Networks)) {
		if !s.project.Networks[key].External {
			names = append(names, key)
		}
	}
	if names == nil {
		return []string{"only-" + s.config.Name}
	}
	return names
}

// isSegmented reports whether any two services have no network in common, whichever profiles are selected.
func (t *translator) isSegmented() bool {
	all := t.project.AllServices()
	for _, a := range all {
		for _, b := range all {
			if len(a.Networks) > 0 && len(b.Networks) > 0 && !shareNetwork(a, b) {
				return true
			}
		}
	}
	return false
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
