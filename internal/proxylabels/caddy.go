package proxylabels

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	caddySite     = regexp.MustCompile(`(?i)^caddy(_\d+)?$`)
	caddyProxy    = regexp.MustCompile(`(?i)^(.+\.)?(\d+_)?reverse_proxy(_\d+)?$`)
	caddyHandle   = regexp.MustCompile(`^(\d+_)?(handle|handle_path|route)(_\d+)?$`)
	caddyGuard    = regexp.MustCompile(`(?i)auth|import|_ip\b|abort`)
	caddyUser     = regexp.MustCompile(`^((?:\d+_)?basic_?auth)(?:\.([^.]+))?$`)
	caddyUpstream = regexp.MustCompile(`\{\{\s*upstreams\s*("?https?"?)?\s*(\d*)\s*\}\}`)
)

// Caddy returns what labels tell caddy-docker-proxy, or nil. The site's port is 0 if no label names the container as
// an upstream.
func Caddy(labels map[string]string) *Site {
	blocks := map[string]map[string]string{}
	for key, value := range labels {
		name, directive, _ := strings.Cut(key, ".")
		if !caddySite.MatchString(name) {
			continue
		}
		if blocks[name] == nil {
			blocks[name] = map[string]string{}
		}
		blocks[name][directive] = value
	}
	site := &Site{Source: "Caddy's labels"}
	for _, name := range slices.Sorted(maps.Keys(blocks)) {
		site.addCaddyBlock(name, blocks[name])
	}
	if site.Port == 0 && site.Host() == "" {
		return nil
	}
	return site
}

// addCaddyBlock adds the routes of a site block. The directive "" has its addresses.
func (s *Site) addCaddyBlock(name string, block map[string]string) {
	hosts := hostName.FindAllString(block[""], -1)
	guards := caddyGuards(name, block)
	before := len(s.Routes)
	for _, directive := range slices.Sorted(maps.Keys(block)) {
		upstream := caddyUpstream.FindStringSubmatch(block[directive])
		if upstream == nil || !caddyProxy.MatchString(directive) {
			continue
		}
		route := Route{Names: names(hosts), Port: parsePort(cmp.Or(upstream[2], "80")), Guards: guards}
		matcher, _, _ := strings.Cut(block[directive], " ")
		outer, _, _ := strings.Cut(directive, ".")
		if caddyHandle.MatchString(outer) {
			matcher = cmp.Or(block[outer], matcher)
		}
		switch {
		case strings.HasPrefix(matcher, "@"):
			route.Special = "passes on only the requests that match " + matcher
		case strings.HasPrefix(matcher, "/") && matcher != "/*":
			route.Names = names(hosts, matcher)
			if strings.Contains(outer, "handle_path") {
				route.Special = changesPath
			}
		}
		s.Port = cmp.Or(s.Port, route.Port)
		s.TLS = s.TLS || strings.Contains(upstream[1], "https")
		s.Routes = append(s.Routes, route)
	}
	if len(s.Routes) == before && len(hosts)+len(guards) > 0 {
		s.Routes = append(s.Routes, Route{Names: hosts, Guards: guards, Special: "may answer without this container"})
	}
}

func caddyGuards(name string, block map[string]string) (guards []Guard) {
	var users []string
	for _, directive := range slices.Sorted(maps.Keys(block)) {
		user := caddyUser.FindStringSubmatch(directive)
		isForAllPaths := user != nil && slices.Contains([]string{"", "*", "/*"}, block[user[1]])
		switch {
		case isForAllPaths && user[2] != "":
			users = append(users, user[2]+":"+strings.Trim(block[directive], `"`))
		case isForAllPaths && hasKeyBelow(block, directive):
		case caddyGuard.MatchString(directive):
			outer, _, _ := strings.Cut(directive, ".")
			guards = append(guards, Guard{Name: name + "." + outer, Description: "the label " + name + "." + directive})
		}
	}
	if len(users) > 0 {
		guards = append(guards, Guard{Name: name, Description: "Caddy's basic_auth", Users: users})
	}
	return guards
}

func hasKeyBelow(block map[string]string, directive string) bool {
	isBelow := func(key string) bool { return strings.HasPrefix(key, directive+".") }
	return slices.ContainsFunc(slices.Collect(maps.Keys(block)), isBelow)
}
