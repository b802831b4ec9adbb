// Package proxylabels reads what the labels and variables of a container tell Traefik, caddy-docker-proxy and
// nginx-proxy. It must not know where they come from, or what replaces the proxy.
package proxylabels

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Site is what one proxy does for a container.
type Site struct {
	Source string // such as "Traefik's labels"
	Port   uint32 // the first port that is named; 0 if the proxy takes a port of the image
	TLS    bool   // the proxy speaks TLS to the container
	Routes []Route
}

// Route leads some requests to the container.
type Route struct {
	// Names are hosts, each maybe with a path. A host that is a pattern, or is not named, has a "*".
	Names []string
	Port  uint32 // 0 stands for Site.Port
	// Special says what else the proxy does that the container depends on, such as "changes the path".
	Special string
	Guards  []Guard
}

// Guard may keep visitors out. At most one of Users, UsersFile and Allow is set, and then says all that it does.
type Guard struct {
	Name        string
	Description string   // such as "Traefik's middleware staff"
	Users       []string // lines of USER:HASH
	UsersFile   string   // in the proxy's container
	Allow       []string // networks and addresses
}

const changesPath = "changes the path"

var hostName = regexp.MustCompile(`[\w*-]+(\.[\w*-]+)+`)

// Guards returns each guard of the routes once. The receiver may be nil.
func (s *Site) Guards() (guards []Guard) {
	if s == nil {
		return nil
	}
	for _, route := range s.Routes {
		for _, guard := range route.Guards {
			if !slices.ContainsFunc(guards, guard.is) {
				guards = append(guards, guard)
			}
		}
	}
	return guards
}

func (g Guard) is(other Guard) bool { return g.Name == other.Name }

// Covers reports whether a guard is in front of all names. A name often has a second route, from HTTP to HTTPS.
func (s *Site) Covers(guard Guard) bool {
	isAlike := func(other Guard) bool {
		return guard.is(other) || (len(guard.Users) > 0 && slices.Equal(guard.Users, other.Users))
	}
	all, guarded := map[string]bool{}, map[string]bool{}
	for _, route := range s.Routes {
		for _, name := range route.Names {
			all[name] = true
			if slices.ContainsFunc(route.Guards, isAlike) {
				guarded[name] = true
			}
		}
	}
	return len(guarded) == len(all)
}

// Host returns the first host that is no pattern, or "".
func (s *Site) Host() string {
	for _, route := range s.Routes {
		for _, name := range route.Names {
			if host, _, _ := strings.Cut(name, "/"); !strings.Contains(host, "*") {
				return host
			}
		}
	}
	return ""
}

// names returns each of the hosts with each of the paths.
func names(hosts []string, paths ...string) (all []string) {
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	if len(paths) == 0 {
		paths = []string{""}
	}
	for _, host := range hosts {
		for _, path := range paths {
			all = append(all, host+strings.TrimRight(path, "/*"))
		}
	}
	return all
}

// items splits a list at commas and spaces.
func items(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// parsePort returns 0 for a text that is no port.
func parsePort(text string) uint32 {
	number, err := strconv.ParseUint(strings.TrimSpace(text), 10, 16)
	if err != nil {
		return 0
	}
	return uint32(number)
}
