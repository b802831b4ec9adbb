package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"waypoint/internal/proxylabels"
)

// guardLike matches the keys with which a user may mean to keep visitors out.
var guardLike = regexp.MustCompile(`(?i)auth($|[^o]|ori)|pass?w|htp|al+ow|deny|(white|black|block).?list|login|access|` +
	`users|private|public|internal|protect|restrict|guard|cidr|(^|[_-])(ips?|sso|oidc|acl|url)($|[_-])`)

// setting returns a value of the service's extension, or nil.
func (s *service) setting(key string) any {
	settings, _ := s.config.Extensions[extension].(map[string]any)
	return settings[key]
}

func (s *service) hasGuard() bool {
	hasLogin := s.vars.value(fmt.Sprint(s.setting("login"))) == "true"
	return hasLogin || s.setting("htpasswd") != nil || s.setting("allow") != nil
}

// writeGuard writes a setting that says who may visit. The evaluation of the block refuses an empty value.
func (s *service) writeGuard(w *writer, key string) {
	values, isList := s.setting(key).([]any)
	if !isList && s.setting(key) != nil {
		values = []any{s.setting(key)}
	}
	var texts []string
	for _, value := range values {
		texts = append(texts, fmt.Sprint(value))
	}
	switch {
	case key == "login":
		w.set(key, s.scalar(s.setting(key)))
	case key == "htpasswd":
		w.set(key, s.vars.expression(strings.Join(texts, "\n")))
	case len(texts) == 0:
		w.line("%s = []", key) // The method set would leave it out.
	default:
		w.set(key, list(texts, s.vars.expression))
	}
}

// warnOfGuard is like warn. It sets Problem.LosesGuard.
func (s *service) warnOfGuard(losesGuard bool, message string, path ...string) {
	s.warn(message, path...)
	s.problems[len(s.problems)-1].LosesGuard = losesGuard
}

// checkProxyGuards warns if the service's URL admits visitors whom its proxy would keep out.
func (s *service) checkProxyGuards(env *environment) {
	site := s.websites[s.config.Name]
	if site.port == nil || s.hasGuard() || onlyAddress(*site.port) != "" {
		return
	}
	values := map[string]string{}
	for name, text := range env.values {
		values[name] = s.vars.value(text)
	}
	isOnlyExposed := site.route != nil && site.route.source == exposeSource
	for _, guard := range slices.Concat(s.labeledSite().Guards(), proxylabels.Nginx(values).Guards()) {
		s.warnOfGuard(isOnlyExposed, "its URL admits everybody, because "+guard.Description+
			` has no effect here: set "login", "htpasswd" or "allow" under `+extension)
	}
}
