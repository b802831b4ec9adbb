package plugin

import (
	"maps"
	"slices"
	"strings"

	"github.com/agext/levenshtein"

	"waypoint/errs"
)

// Table holds the plugins of each kind by name. It is read-only after setup.
type Table struct {
	Builders   map[string]Builder
	Registries map[string]Registry
	Platforms  map[string]Platform
	Releasers  map[string]Releaser
}

// Builder returns the builder with this name. If there is none but a builder has a similar name, the error is
// errs.Invalid and suggests that name. Otherwise it is errs.Unimplemented and lists all builders.
func (t *Table) Builder(name string) (Builder, error) { return find(t.Builders, "builder", name) }

// Registry is like Builder.
func (t *Table) Registry(name string) (Registry, error) {
	return find(t.Registries, "registry", name)
}

// Platform is like Builder.
func (t *Table) Platform(name string) (Platform, error) {
	return find(t.Platforms, "platform", name)
}

// Releaser is like Builder.
func (t *Table) Releaser(name string) (Releaser, error) {
	return find(t.Releasers, "releaser", name)
}

func find[P any](plugins map[string]P, kind, name string) (P, error) {
	if p, ok := plugins[name]; ok {
		return p, nil
	}
	var none P
	names := slices.Sorted(maps.Keys(plugins))
	if near := nearest(name, names); near != "" {
		return none, errs.New(errs.Invalid, "unknown %s %q: did you mean %q?", kind, name, near)
	}
	return none, errs.New(errs.Unimplemented,
		"there is no %s %q; this version has: %s", kind, name, strings.Join(names, ", "))
}

// nearest returns the name that differs least from the given one, or "" if none is near.
func nearest(name string, names []string) string {
	best := ""
	bestDistance := 3 // A name that needs this many edits is too different.
	for _, other := range names {
		distance := levenshtein.Distance(name, other, nil)
		if distance < min(bestDistance, len(other)) {
			best = other
			bestDistance = distance
		}
	}
	return best
}
