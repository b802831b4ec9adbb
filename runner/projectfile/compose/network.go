package compose

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"regexp"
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

// isNonHTTPPort reports whether a port is well known for something other than a website over plain HTTP.
func isNonHTTPPort(port uint32) bool {
	return slices.Contains([]uint32{
		// Databases
		1433, 1521, 2379, 2380, 3306, 5432, 5984, 6379, 6432, 7687, 9042, 9200, 9300, 11211, 26257, 26379, 27017, 33060,
		// Message brokers
		1883, 2181, 4222, 5671, 5672, 8883, 9092, 9093, 29092, 61616,
		// Mail, file transfer, remote logins and other protocols
		21, 22, 23, 25, 53, 110, 143, 389, 445, 465, 587, 636, 993, 995, 1025, 2222, 3389, 5044, 5900, 25565, 50051,
		// HTTP over TLS
		443, 8443, 9443,
		// Debuggers
		2345, 5005, 5858, 9003, 9229, 9230, 35729,
	}, port)
}

// These ranks say how likely a published port is to serve HTTP.
const (
	notHTTP = iota
	maybeHTTP
	commonlyHTTP
	declaredHTTP
)

// webPort returns the published port that gets the URL, or nil if there is none.
func (s *service) webPort() *types.ServicePortConfig {
	if s.isTask() {
		return nil
	}
	var best *types.ServicePortConfig
	bestRank := notHTTP
	for i, port := range s.config.Ports {
		rank := maybeHTTP
		switch {
		case port.Protocol != "" && port.Protocol != "tcp":
			rank = notHTTP
		case port.AppProtocol == "http":
			rank = declaredHTTP
		case port.AppProtocol != "" || s.isDatabase() || isNonHTTPPort(port.Target):
			rank = notHTTP
		case slices.Contains([]uint32{80, 3000, 8000, 8080}, port.Target):
			rank = commonlyHTTP
		}
		if rank > bestRank {
			best = &s.config.Ports[i]
			bestRank = rank
		}
	}
	return best
}

// checkPorts reports the published ports other than web, the port that gets the URL. They cannot be published here.
func (s *service) checkPorts(web *types.ServicePortConfig) {
	var others []string
	for _, p := range s.config.Ports {
		text := strings.TrimSuffix(fmt.Sprintf("%d/%s", p.Target, p.Protocol), "/tcp")
		if web == nil || text != fmt.Sprint(web.Target) {
			others = append(others, text)
		}
	}
	others = slices.Compact(others)
	if len(others) == 0 {
		return
	}
	first, _, _ := strings.Cut(others[0], "/")
	if len(others) > 5 {
		others = append(others[:5], "...")
	}
	what := "port " + others[0] + " is not published"
	if len(others) > 1 {
		what = "ports " + strings.Join(others, ", ") + " are not published"
	}
	hasURL := func(name string) bool {
		other := service{translator: s.translator, config: s.serviceConfig(name)}
		return other.webPort() != nil
	}
	if !s.isDatabase() && !slices.ContainsFunc(s.project.ServiceNames(), hasURL) {
		s.refuse(what+`, and the project has no URL: only HTTP reaches apps from outside; `+
			`write "app_protocol: http" if it is that, or remove ports`, "ports", "~"+first)
		return
	}
	s.warn(what+`: only other services and "waypoint port-forward" reach it`, "ports", "~"+first)
}

// checkOwnURL warns of variables that tell an app the address that Docker Compose would give it.
func (s *service) checkOwnURL(web *types.ServicePortConfig, env *environment) {
	if web == nil || web.Published == "" {
		return
	}
	old := regexp.MustCompile(`://(localhost|127\.0\.0\.1):` + regexp.QuoteMeta(web.Published) + `\b`)
	for _, name := range slices.Sorted(maps.Keys(env.values)) {
		if old.MatchString(env.values[name]) {
			s.warn(name+" names localhost:"+web.Published+`, where visitors do not find the app: `+
				`use the URL that "waypoint up" prints`, "environment", name)
		}
	}
}

func (s *service) writeURL(w *writer, port *types.ServicePortConfig) {
	if port == nil {
		w.set("enabled", "false")
		return
	}
	where := []string{"ports", fmt.Sprint("~", port.Target)}
	w.at = s.at(where...)
	w.set("port", fmt.Sprint(port.Target))
	addr, _ := netip.ParseAddr(port.HostIP) // A port without an address results in the invalid address.
	switch {
	case addr.IsLoopback():
		s.warn("its URL admits only visitors on the servers' own machines, because the port is for "+
			port.HostIP, where...)
		w.set("allow", list([]string{"127.0.0.0/8", "::1"}, quote))
	case addr.IsValid() && !addr.IsUnspecified():
		s.refuse("a URL is on all addresses of the servers, not only on "+port.HostIP+`: remove the address, `+
			`and use "allow" after "waypoint init"`, where...)
	}
}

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
