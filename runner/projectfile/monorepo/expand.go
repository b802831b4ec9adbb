package monorepo

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// maxSteps bounds the work for all patterns of a workspace. One with 2,000 packages needs a fraction of it.
	maxSteps = 50_000
	// maxDepth is how many directories "**" stands for.
	maxDepth = 6
)

// expansion finds the directories that globs name.
type expansion struct {
	root  string
	steps int
	found map[string]bool
}

// expand returns the directories below root that match the globs, in order. A glob that begins with "!" excludes.
func expand(root string, globs []string) []string {
	e := &expansion{root: root, found: map[string]bool{}}
	var excluded []string
	for _, glob := range globs {
		if rest, excludes := strings.CutPrefix(glob, "!"); excludes {
			excluded = append(excluded, rest)
			continue
		}
		e.walk(".", partsOf(glob), 0, func(dir string) { e.found[dir] = true })
	}
	for _, glob := range excluded {
		e.walk(".", partsOf(glob), 0, func(dir string) { delete(e.found, dir) })
	}

	delete(e.found, ".")
	return slices.Sorted(maps.Keys(e.found))
}

func partsOf(glob string) []string {
	return strings.FieldsFunc(path.Clean("/"+glob), func(r rune) bool { return r == '/' })
}

// walk calls found for the directories below dir that match the rest of a glob. It follows no link.
func (e *expansion) walk(dir string, parts []string, depth int, found func(dir string)) {
	e.steps++
	if e.steps > maxSteps {
		return
	}
	if len(parts) == 0 {
		found(dir)
		return
	}
	if parts[0] == "**" {
		e.walk(dir, parts[1:], depth, found)
	}

	entries, _ := os.ReadDir(filepath.Join(e.root, dir)) // What cannot be read has no packages.
	e.steps += len(entries) / 10
	for _, entry := range entries {
		name := entry.Name()
		if !entry.IsDir() || name == "node_modules" {
			continue
		}

		isHidden := strings.HasPrefix(name, ".") && name != parts[0]
		isMatch, _ := path.Match(parts[0], name) // An invalid glob matches nothing.
		switch {
		case isHidden || !isMatch:
		case parts[0] != "**":
			e.walk(path.Join(dir, name), parts[1:], depth, found)
		case depth < maxDepth:
			e.walk(path.Join(dir, name), parts, depth+1, found)
		}
	}
}
