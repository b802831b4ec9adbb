// Package monorepo reads the workspaces of npm, pnpm, Yarn and Bun: which packages they have, and which of them use
// each other. It is not named after these workspaces, because that word means an environment here.
//
// It must not know how packages are built. The files may be a stranger's, so it follows no link out of a workspace.
package monorepo

import (
	"encoding/json"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"

	"waypoint/internal/textfile"
	"waypoint/internal/within"
)

const (
	manifestFile = "package.json"
	pnpmFile     = "pnpm-workspace.yaml"
	// maxFile is the size of the largest file that is read, in bytes.
	maxFile = 1 << 20
)

// Repo is a workspace of a package manager.
type Repo struct {
	Root     string    // absolute
	Packages []Package // sorted by directory, without the root's own

	own Package // the root's; all packages can import what it installs
}

// Package is a member of a workspace.
type Package struct {
	Name string // may be empty
	Dir  string // relative to the root, with slashes

	dependencies []string // the names of all packages that it installs
	linked       []string // the directories of those that it names by their paths, relative to the root
}

// manifest is a package.json.
type manifest struct {
	Name       string
	Workspaces json.RawMessage

	Dependencies, DevDependencies, PeerDependencies, OptionalDependencies map[string]json.RawMessage
}

// Find returns the workspace whose root or package is in a directory, and that directory relative to the root. It looks
// no higher than top, and returns nil if there is none. Both paths are absolute.
func Find(top, dir string) (repo *Repo, relative string) {
	for root := dir; within.Dir(top, root); root = filepath.Dir(root) {
		below, _ := filepath.Rel(root, dir) // Both are absolute.
		below = filepath.ToSlash(below)
		if repo := read(root); repo != nil && (below == "." || repo.Has(below)) {
			return repo, below
		}
		if root == filepath.Dir(root) {
			break
		}
	}
	return nil, ""
}

// read returns nil unless a directory is the root of a workspace with packages.
func read(root string) *Repo {
	repo := &Repo{Root: root}
	for _, dir := range expand(root, repo.patterns()) {
		var m manifest
		if json.Unmarshal(repo.file(path.Join(dir, manifestFile)), &m) != nil {
			continue // It is no package, or its package manager reports the mistake.
		}
		repo.Packages = append(repo.Packages, m.describe(dir))
	}
	if len(repo.Packages) == 0 {
		return nil
	}

	var own manifest
	_ = json.Unmarshal(repo.file(manifestFile), &own) // pnpm needs no such file.
	repo.own = own.describe(".")
	return repo
}

// describe returns the package of a manifest in a directory.
func (m manifest) describe(dir string) Package {
	p := Package{Name: m.Name, Dir: dir}
	for _, kind := range []map[string]json.RawMessage{m.Dependencies, m.DevDependencies, m.PeerDependencies, m.OptionalDependencies} {
		for name, value := range kind {
			var version string
			_ = json.Unmarshal(value, &version) // The package manager reports any other type.
			p.addDependency(name, version)
		}
	}
	slices.Sort(p.dependencies)
	slices.Sort(p.linked)
	return p
}

// addDependency adds an entry of a manifest. Its version can name another package than its key does: see
// https://pnpm.io/workspaces#referencing-workspace-packages-through-aliases.
func (p *Package) addDependency(name, version string) {
	protocol, target, _ := strings.Cut(version, ":")
	aliasEnd := strings.LastIndex(target, "@") // The name of a scope begins with that sign too.
	switch {
	case protocol == "file", protocol == "link", protocol == "portal", protocol == "workspace" && strings.HasPrefix(target, "."):
		p.linked = append(p.linked, path.Join(p.Dir, target))
	case protocol == "workspace" && aliasEnd > 0:
		p.dependencies = append(p.dependencies, target[:aliasEnd])
	default:
		p.dependencies = append(p.dependencies, name)
	}
}

// patterns returns the globs for the directories of packages. Yarn also accepts them in an object.
func (r *Repo) patterns() []string {
	var listed struct{ Packages []string }
	if yaml.Unmarshal(r.file(pnpmFile), &listed) == nil && len(listed.Packages) > 0 {
		return listed.Packages
	}

	var root manifest
	_ = json.Unmarshal(r.file(manifestFile), &root) // Without the file, there are no packages.
	if json.Unmarshal(root.Workspaces, &listed.Packages) != nil {
		_ = json.Unmarshal(root.Workspaces, &listed)
	}
	return listed.Packages
}

// file returns nil for a file that cannot be read.
func (r *Repo) file(name string) []byte {
	full := filepath.Join(r.Root, name)
	if !within.Dir(r.Root, full) {
		return nil
	}
	text, _ := textfile.ReadRegular(full, maxFile)
	return text
}

// Has reports whether a directory is that of a package.
func (r *Repo) Has(dir string) bool {
	return slices.ContainsFunc(r.Packages, func(p Package) bool { return p.Dir == dir })
}

// Used returns the packages that the one in a directory uses, also through others. Each follows those that it uses.
func (r *Repo) Used(dir string) []Package { return r.usedBy(dir, Package{}) }

// usedBy is Used, with what another package uses in addition.
func (r *Repo) usedBy(dir string, other Package) (used []Package) {
	byName, byDir := map[string]Package{}, map[string]Package{}
	for _, p := range r.Packages {
		byName[p.Name], byDir[p.Dir] = p, p
	}

	isSeen := map[string]bool{dir: true}
	var visit func(Package)
	follow := func(keys []string, members map[string]Package) {
		for _, key := range keys {
			if p, isMember := members[key]; isMember && !isSeen[p.Dir] {
				isSeen[p.Dir] = true
				visit(p)
				used = append(used, p)
			}
		}
	}
	visit = func(user Package) {
		follow(user.dependencies, byName)
		follow(user.linked, byDir)
	}

	visit(byDir[dir])
	visit(other)
	return used
}

// Inputs returns what the package in a directory is built from besides that directory, as globs below the root. These are
// the packages that it or the root uses, and the root's lock file and settings.
func (r *Repo) Inputs(dir string) []string {
	inputs := []string{
		manifestFile, pnpmFile, "package-lock.json", "npm-shrinkwrap.json", "pnpm-lock.yaml", "yarn.lock", "bun.lock*",
		".npmrc", ".yarnrc*", ".yarn", ".pnpmfile.*", "bunfig.toml", "patches", "tsconfig*.json", "turbo.json", ".dockerignore",
	}
	for _, p := range r.usedBy(dir, r.own) {
		inputs = append(inputs, p.Dir)
	}
	return inputs
}
