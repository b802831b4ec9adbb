package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"waypoint/internal/proxylabels"
)

// exposeSource is the source of the route for an exposed port.
const exposeSource = `"expose"`

// urlPortKey is the setting in a service's extension that names the port for its URL.
const urlPortKey = "url_port"

// website is the port of a service that gets the URL.
type website struct {
	port *types.ServicePortConfig
	// extra has the further ports that get URLs.
	extra []uint32
	// route is nil if the port gets the URL because it is published.
	route *route
	// isGuess says that the files do not name the port, or do not tell that it speaks HTTP.
	isGuess bool
}

// webPort returns the port that gets the URL, or nil if there is none.
func (s *service) webPort() *types.ServicePortConfig {
	if s.websites == nil {
		s.chooseWebsites()
	}
	return s.websites[s.config.Name].port
}

// chooseWebsites decides for all services which of their ports gets a URL.
func (t *translator) chooseWebsites() {
	t.websites = map[string]website{}
	var services []*service
	t.middlewares = proxylabels.Middlewares{}
	for _, name := range t.project.ServiceNames() {
		s := t.serviceNamed(name)
		t.middlewares.Add(s.labels())
		if s.config.GetScale() > 0 && !s.isTask() {
			services = append(services, s)
		}
	}
	hasFront := false
	for _, s := range services {
		labeled := s.labeledRoute()
		site := s.chooseWebsite(labeled)
		t.websites[s.config.Name] = site
		hasFront = hasFront || site.port != nil || labeled != nil
	}
	if !hasFront && len(t.dialect.routes) == 0 && !t.isNewTemplate() {
		t.chooseExposed(services)
	}
	for _, s := range services {
		s.checkImpliedURL()
		site := t.websites[s.config.Name]
		site.extra = s.chooseExtraPorts(site.port)
		t.websites[s.config.Name] = site
	}
}

// checkImpliedURL takes away a URL that only labels or "expose" ask for, unless the service is meant to be public.
func (s *service) checkImpliedURL() {
	name := s.config.Name
	site := s.websites[name]
	if site.route == nil || slices.Contains(s.dialect.routes[name], site.route) {
		return
	}

	// In Docker Compose, "expose" publishes nothing. Only a setting about visitors tells that there are to be any.
	isMeantForVisitors := site.route.source != exposeSource || s.hasGuard() || s.setting("login") != nil
	var reason string
	switch release := s.release(); {
	case release == ReleasedWithoutURL:
		reason = "it already runs without one"
	case release == NotReleased && !isMeantForVisitors:
		reason = "that publishes nothing"
	default:
		return
	}

	delete(s.websites, name)
	s.warn(fmt.Sprintf(`it gets no URL from %s, because %s: to give it one, set "%s: %d" under %s`,
		site.route.source, reason, urlPortKey, site.port.Target, extension))
}

// release asks Options.ReleaseOf about the service.
func (s *service) release() Release {
	s.dependsOnRelease = true
	if s.options.ReleaseOf == nil {
		return ReleasedWithURL
	}

	release, err := s.options.ReleaseOf(s.config.Name)
	if err != nil {
		s.refuse("cannot find out whether it has been released: " + err.Error())
	}
	return release
}

// chooseWebsite returns the website of a service, whose port is nil if it has none. Labeled is the route that its
// labels describe, or nil.
func (s *service) chooseWebsite(labeled *route) website {
	if value := s.setting(urlPortKey); value != nil {
		if port := parsePort(fmt.Sprint(value)); port != 0 {
			return website{port: &types.ServicePortConfig{Target: port}}
		}
		s.refuse(urlPortKey+" must be a port, such as 8080", extension, urlPortKey)
	}
	published, rank := s.likeliestHTTP(s.config.Ports)
	if rank == declaredHTTP {
		return website{port: published}
	}
	if site := s.follow(s.dialect.routes[s.config.Name]); site.port != nil {
		return site
	}
	// A published port that the labels agree with stays as restricted as its address makes it.
	agrees := published != nil && labeled != nil && (labeled.port == 0 || labeled.port == published.Target)
	if labeled != nil && rank != commonlyHTTP && !agrees {
		if site := s.follow([]*route{labeled}); site.port != nil {
			return site
		}
	}
	// A template names all its websites. But a service that may have been deployed with a URL keeps it.
	isUnnamed := s.isNewTemplate() && (len(s.dialect.routes) > 0 || rank == maybeHTTP)
	if published == nil || isUnnamed {
		return website{}
	}
	return website{port: published, isGuess: rank == maybeHTTP && !agrees && published.Target != s.checkedPort()}
}

// follow returns the website for the first of a service's routes that a URL can replace. It warns of unfit routes.
func (s *service) follow(routes []*route) (site website) {
	for _, r := range routes {
		port, isGuess := r.port, false
		if port == 0 {
			port, isGuess = s.portForProxy(r)
		}
		switch {
		case r.obstacle != "":
			s.warn("it gets no URL from "+r.source+", because "+r.obstacle+
				`: set "url_port" to its HTTP port, and "login", "htpasswd" or "allow", under `+extension, "labels")
		case s.keepsAdminPort(port):
			s.warn(fmt.Sprintf(`port %d gets no URL from %s, because %s: "waypoint port-forward" reaches it`,
				port, r.source, adminPortReason))
		case isOtherProtocol(port):
			s.warn(fmt.Sprintf("port %d gets no URL from %s, because it is known for another protocol: "+
				`publish it in "ports", with "app_protocol: http" if it is that`, port, r.source))
		case site.port == nil:
			site = website{port: &types.ServicePortConfig{Target: port}, route: r, isGuess: isGuess}
		}
	}
	if r := site.route; r != nil && r.sharesHostOf != "" {
		s.warn(fmt.Sprintf(`it gets a URL of its own, but %s is expected at the host of %s: `+
			`after "waypoint up", run "waypoint hostname add -app=%s HOST%s"`,
			r.path, r.sharesHostOf, s.config.Name, r.path))
	}
	return site
}

// portForProxy returns the port for a route that names none. A proxy would ask the image, which is not at hand.
func (s *service) portForProxy(r *route) (port uint32, isGuess bool) {
	if named, _ := s.likeliestHTTP(append(s.exposedPorts(), s.config.Ports...)); named != nil {
		return named.Target, false
	}
	if port := cmp.Or(r.fallback, s.checkedPort()); port != 0 {
		return port, false
	}
	return 80, true
}

// chooseExposed gives a URL to the service that a proxy outside of the files must be meant to reach: the only one that
// exposes a likely port, and that no other service depends on.
func (t *translator) chooseExposed(services []*service) {
	isBackend := map[string]bool{}
	for _, s := range services {
		if port, _ := s.likeliestHTTP(s.exposedPorts()); port == nil && len(s.config.Ports) == 0 {
			continue // A worker may well depend on the website.
		}
		for name := range s.config.DependsOn {
			isBackend[name] = true
		}
	}
	byRank := map[int][]*service{}
	for _, s := range services {
		_, rank := s.likeliestHTTP(s.exposedPorts())
		isSealed := s.networkMode() == "none" || (len(s.config.Networks) > 0 && t.isIsolated(*s.config))
		if !isBackend[s.config.Name] && !isSealed && s.labels()["traefik.enable"] != "false" {
			byRank[rank] = append(byRank[rank], s)
		}
	}
	candidates := byRank[commonlyHTTP]
	if len(candidates) == 0 {
		candidates = byRank[maybeHTTP]
	}
	if len(candidates) != 1 {
		return
	}
	s := candidates[0]
	port, rank := s.likeliestHTTP(s.exposedPorts())
	isGuess := rank == maybeHTTP && port.Target != s.checkedPort()
	t.websites[s.config.Name] = website{port: port, route: &route{source: exposeSource}, isGuess: isGuess}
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
	s.reach = append(s.reach, s.websites[s.config.Name].describe(s.config.Name))
	where := []string{"ports", fmt.Sprint("~", port.Target)}
	w.at = s.at(where...)
	w.set("port", fmt.Sprint(port.Target))
	s.writeExtraPorts(w)
	addr, _ := netip.ParseAddr(port.HostIP) // A port without an address results in the invalid address.
	switch {
	case addr.IsLoopback() && s.setting("allow") != nil: // The user's list counts.
	case addr.IsLoopback():
		s.warn("its URL admits only visitors on the servers' own machines, because the port is for "+
			port.HostIP, where...)
		w.set("allow", list([]string{"127.0.0.0/8", "::1"}, quote))
	case addr.IsValid() && !addr.IsUnspecified():
		s.refuse("a URL is on all addresses of the servers, not only on "+port.HostIP+`: remove the address, `+
			`and set "allow" under `+extension, where...)
	}
}

// writeURLSettings writes the attributes of the url block that the service's extension can set.
func (s *service) writeURLSettings(w *writer, hasURL bool) {
	values := s.mapping(s.config.Extensions[extension], "services", s.config.Name, extension)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		w.at = s.at(extension, key)
		switch key {
		case disposableKey, extraPortsKey, followKey, maxStartKey, schedulesKey, urlPortKey:
		case "concurrency", "loopback", "synchronous_reads", "synchronous_websockets":
			w.set(key, s.scalar(values[key]))
		case "removed_guards": // The app may have lost its URL together with its guard.
			s.writeGuard(w, key)
		case "htpasswd", "allow", "login", "login_except", "login_origins":
			if hasURL {
				s.writeGuard(w, key)
			} else {
				s.warn(key+" has no effect, because it guards only URLs, and the service has none", extension, key)
			}
		default:
			s.refuse(unknownSetting(extension, key, "allow, concurrency, disposable_paths, extra_ports, follow, "+
				"htpasswd, login, login_except, login_origins, loopback, max_start, removed_guards, schedules, "+
				"synchronous_reads, synchronous_websockets or url_port"), extension, key)
		}
	}
}

// describe returns the sentences about the website of an app for Translation.Reach.
func (site website) describe(app string) string {
	text := fmt.Sprintf("App %s gets a URL, which leads to its port %d", app, site.port.Target)
	switch r := site.route; {
	case site.isGuess && r != nil && r.source != exposeSource:
		return text + ". The files name no port: if the image listens on another, change the app's url block."
	case site.isGuess:
		return text + ". Nothing says that this port speaks HTTP: if it does not, change the app's url block."
	case r == nil:
		return text + "."
	case r.host != "":
		return fmt.Sprintf(`%s (from %s). To keep its domain, run "waypoint hostname add -app=%s %s".`,
			text, r.source, app, r.host)
	}
	return text + " (from " + site.route.source + ")."
}
