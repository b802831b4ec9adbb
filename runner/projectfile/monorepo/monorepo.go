// Package monorepo reads the workspaces of npm, pnpm, Yarn and Bun: which packages they have, and which of them use
// each other. It is not named after these workspaces, because that word means an environment here.
//
// It must not know how packages are built. The files may be a stranger's, so it follows no link out of a workspace.
package monorepo

import (
	"encoding/json"
	"maps"
	"path"
	"path/filepath"
	"slices"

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
}

// Package is a member of a workspace.
type Package struct {
	Name string // may be empty
	Dir  string // relative to the root, with slashes

	dependencies []string // the names of all packages that it installs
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

		p := Package{Name: m.Name, Dir: dir}
		for _, kind := range []map[string]json.RawMessage{m.Dependencies, m.DevDependencies, m.PeerDependencies, m.OptionalDependencies} {
			p.dependencies = slices.AppendSeq(p.dependencies, maps.Keys(kind))
		}
		slices.Sort(p.dependencies)
		repo.Packages = append(repo.Packages, p)
	}

	if len(repo.Packages) == 0 {
		return nil
	}
	return repo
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
func (r *Repo) Used(dir string) (used []Package) {
	byName := map[string]Package{}
	for _, p := range r.Packages {
		byName[p.Name] = p
	}

	isSeen := map[string]bool{dir: true}
	var visit func(Package)
	visit = func(user Package) {
		for _, name := range user.dependencies {
			if p, isMember := byName[name]; isMember && !isSeen[p.Dir] {
				isSeen[p.Dir] = true
				visit(p)
				used = append(used, p)
			}
		}
	}
	for _, p := range r.Packages {
		if p.Dir == dir {
			visit(p)
		}
	}
	return used
}

// Inputs returns what the package in a directory is built from besides that directory, as globs below the root. These are
// the packages that it uses, and the root's lock file and settings.
func (r *Repo) Inputs(dir string) []string {
	inputs := []string{
		manifestFile, pnpmFile, "package-lock.json", "npm-shrinkwrap.json", "pnpm-lock.yaml", "yarn.lock", "bun.lock*",
		".npmrc", ".yarnrc*", ".yarn", ".pnpmfile.*", "bunfig.toml", "patches", "tsconfig*.json", "turbo.json", ".dockerignore",
	}
	for _, p := range r.Used(dir) {
		inputs = append(inputs, p.Dir)
	}
	return inputs
}
