package compose

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// coolifyDefault matches a value that is a single variable with a default. What follows "?" is a default too.
	coolifyDefault = regexp.MustCompile(`^\$\{(\w+):?([-?])([^$]*|\$\{?\w+\}?)\}$`)
	// anyDefault matches a variable and its default anywhere in a text.
	anyDefault = regexp.MustCompile(`\$\{(\w+):?-([^}]*)`)
)

// conflictingDefaults returns the set of the variables that have different defaults in a text.
func conflictingDefaults(text string) map[string]bool {
	defaults := map[string]string{}
	conflicting := map[string]bool{}
	for _, found := range anyDefault.FindAllStringSubmatch(text, -1) {
		name, value := found[1], found[2]
		if earlier, isKnown := defaults[name]; isKnown && earlier != value {
			conflicting[name] = true
		}
		defaults[name] = value
	}
	return conflicting
}

// defineDefaults gives variables the defaults that a service's environment has for them. Coolify writes the first such
// default to .env, so it holds wherever the variable is used.
func (c *coolify) defineDefaults(service string, conflicting map[string]bool) {
	entries := environmentOf(c.services[service])
	if _, isMapping := c.services[service]["environment"].(document); isMapping && c.options.followsCatalog() {
		lines := map[string]int{}
		for _, entry := range entries {
			lines[entry[0]] = c.files.find("services", service, "environment", entry[0]).Line
		}
		slices.SortStableFunc(entries, func(a, b [2]string) int { return lines[a[0]] - lines[b[0]] })
	}
	for _, entry := range entries {
		found := coolifyDefault.FindStringSubmatch(entry[1])
		if found == nil {
			continue
		}
		name, operator, value := found[1], found[2], found[3]
		affectsOthers := c.uses[name].withoutDefault || (conflicting[name] && c.options.followsCatalog())
		if c.vars.byName[name] != nil || !affectsOthers {
			continue
		}
		c.vars.used[name] = true
		other := c.vars.byName[strings.Trim(value, "${}")]
		switch {
		case operator == "?" && value == "":
		case !strings.HasPrefix(value, "$"):
			c.vars.byName[name] = c.vars.derived(name, strings.ReplaceAll(value, mark, ""))
		case other != nil:
			c.vars.byName[name] = other
		}
	}
}
