package starter

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/monorepo"
)

// This file finds the apps of a monorepo. Each is built from the root, which has the lock file and the shared packages.

const (
	// maxApps is how many apps the root's project gets. Their files must fit into those that a cluster stores.
	maxApps = 7
	// maxPackages is how many packages are looked at, as apps and as what one app uses.
	maxPackages = 200
)

var (
	// runsPackages matches a script of the root that only starts those of its packages.
	runsPackages = regexp.MustCompile(`\b(turbo|nx|lerna|concurrently|foreach|workspace)\b|\s(-r|-F|-w|-ws|--(filter|recursive|workspaces?|prefix|cwd))\b|^cd `)
	// notAnApp matches the directories of packages that only serve development.
	notAnApp = regexp.MustCompile(`(^|/)(examples?|templates?|fixtures?|e2e|tests?|playgrounds?|tooling|storybook|benchmarks?)(/|$)`)
	// needsRoot matches a Dockerfile that was written for the root as its context.
	needsRoot = regexp.MustCompile(`turbo.* prune|pnpm-workspace|--filter|--workspace|(?m:^COPY .*\b(apps|packages)/)`)
)

// member is the place of an app in its monorepo.
type member struct {
	root sources
	dir  string
	used []usedPackage // each follows those that it uses
}

// usedPackage is a package of the monorepo that an app uses.
type usedPackage struct {
	src  sources
	path string // relative to the app's directory
}

// proposeInMonorepo returns nil unless the directory is a package with an app, or a root whose apps are its packages.
func proposeInMonorepo(top, dir, name string) (*Project, error) {
	repo, relative := monorepo.Find(top, dir)
	if repo == nil {
		return nil, nil
	}
	root := listSources(repo.Root, name)
	root.npm, _ = root.manifest() // The package manager reports a mistake.
	finder := &appFinder{repo: repo, root: root, listed: map[string]sources{}}

	if relative != "." {
		return finder.proposeOne(relative, name)
	}
	if root.isAppItself() {
		return nil, nil
	}
	return finder.proposeAll(name)
}

// isAppItself reports whether the root of a monorepo is what runs, and its packages only serve that.
func (s sources) isAppItself() bool {
	if projectfile.FindDockerfile(s.dir) != "" || s.has("Procfile") {
		return true
	}
	found := s.recognize()
	return len(found) > 0 && found[0].plan != nil && !(found[0].language == "Node.js" && runsPackages.MatchString(s.npm.commands("start")))
}

type appFinder struct {
	repo   *monorepo.Repo
	root   sources
	listed map[string]sources // by directory
}

func (f *appFinder) list(dir string) sources {
	s, isListed := f.listed[dir]
	if !isListed {
		s = listSources(filepath.Join(f.repo.Root, dir), "")
		s.npm, _ = s.manifest() // A package with a mistake is no app.
		f.listed[dir] = s
	}
	return s
}

// find returns the sources of a package, and false if it is no app in JavaScript.
func (f *appFinder) find(dir string) (sources, finding, bool) {
	s := f.list(dir)
	s.member = &member{root: f.root, dir: dir}
	s, _ = s.withProcfile() // One with a mistake names no command.
	found := s.recognize()
	if len(found) == 0 || (found[0].dockerfile != "node" && found[0].dockerfile != siteTemplate) || !plainPath.MatchString(dir) {
		return s, finding{}, false
	}

	used := f.repo.Used(dir)
	for _, p := range used[:min(len(used), maxPackages)] {
		if relative, err := filepath.Rel(dir, p.Dir); err == nil && plainPath.MatchString(p.Dir) {
			s.member.used = append(s.member.used, usedPackage{f.list(p.Dir), filepath.ToSlash(relative)})
		}
	}
	return s, found[0], true
}

// proposeOne proposes a project in the directory of an app.
func (f *appFinder) proposeOne(dir, name string) (*Project, error) {
	s, found, isApp := f.find(dir)
	own := projectfile.FindDockerfile(s.dir)
	if !isApp || (own != "" && !needsRoot.MatchString(s.text(own))) {
		return nil, nil
	}

	v := &server{src: s, Name: name, OwnDockerfile: own}
	context := strings.TrimSuffix(strings.Repeat("../", strings.Count(dir, "/")+1), "/")
	v.Place = place{Dir: dir, Dockerfile: cmp.Or(own, "Dockerfile"), Context: context, Watch: []string{"."}}
	if err := v.plan(found); err != nil {
		return nil, err
	}
	v.about += " It is built from the root of its monorepo."
	return projectOf(name, v)
}

// proposeAll proposes a project in the root.
func (f *appFinder) proposeAll(name string) (*Project, error) {
	var servers []*server
	var warnings []string
	shared := &siblings{}
	for _, p := range f.repo.Packages[:min(len(f.repo.Packages), maxPackages)] {
		s, found, isApp := f.find(p.Dir)
		isLibrary := found.dockerfile == siteTemplate && strings.HasPrefix(p.Dir, "packages/") && f.isUsed(p.Dir)
		if !isApp && strings.HasPrefix(p.Dir, "apps/") {
			warnings = append(warnings, fmt.Sprintf("%q is left out, because it seems to be no server or site in JavaScript", p.Dir))
		}
		if !isApp || isLibrary || notAnApp.MatchString(p.Dir) {
			continue
		}

		v := f.place(s, shared)
		if err := v.plan(found); err != nil {
			warnings = append(warnings, fmt.Sprintf("%s is left out: %v", p.Dir, err))
			continue
		}
		servers = append(servers, v)
	}

	if len(servers) == 0 && f.root.has("index.js", "index.html") {
		return nil, nil // The root is a small app or a site itself.
	}
	if len(servers) == 0 || len(servers) > maxApps {
		return nil, errs.New(errs.Invalid, `this monorepo has %d apps in JavaScript, and a first project takes 1 to %d: `+
			`run "waypoint init" in the directory of an app`, len(servers), maxApps)
	}
	project, err := projectOf(name, servers...)
	project.Warnings = append(project.Warnings, warnings...)
	return project, err
}

// place names an app of the root's project, and its files.
func (f *appFinder) place(s sources, shared *siblings) *server {
	dir := s.member.dir
	v := &server{src: s, OwnDockerfile: projectfile.FindDockerfile(s.dir)}
	v.siblings = shared
	name := strings.Trim(regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(path.Base(dir)), "-"), "-")
	v.Name = v.unusedName(fmt.Sprintf("%.40s", cmp.Or(name, "app")))

	if v.OwnDockerfile == "" {
		dockerfile := "Dockerfile." + v.Name
		v.Place = place{Dir: dir, Dockerfile: dockerfile, Watch: []string{dir, dockerfile + "*"}}
		return v
	}
	v.Place = place{Dir: dir, Dockerfile: path.Join(dir, v.OwnDockerfile), Watch: []string{dir}}
	if !needsRoot.MatchString(s.text(v.OwnDockerfile)) {
		v.Place.Context = dir
	}
	return v
}

func (f *appFinder) isUsed(dir string) bool {
	return slices.ContainsFunc(f.repo.Packages, func(user monorepo.Package) bool {
		return slices.ContainsFunc(f.repo.Used(user.Dir), func(p monorepo.Package) bool { return p.Dir == dir })
	})
}

// usedPackages returns none for an app that is in no monorepo.
func (s sources) usedPackages() []usedPackage {
	if s.member == nil {
		return nil
	}
	return s.member.used
}

// links reports whether the app, or a package of the monorepo that it uses, depends on any of some packages.
func (s sources) links(names ...string) bool {
	return s.npm.uses(names...) || slices.ContainsFunc(s.usedPackages(), func(p usedPackage) bool { return p.src.npm.uses(names...) })
}

// allCode is like code, with that of the packages that the app uses.
func (s sources) allCode() []string {
	files := s.code()
	for _, p := range s.usedPackages() {
		for _, file := range p.src.code()[:min(len(p.src.code()), max(maxEntries-len(files), 0))] {
			files = append(files, path.Join(p.path, file))
		}
	}
	return files
}

// nearest returns the path of a file in the app's directory, or else in a package that it uses, or else in the root, or "".
func (s sources) nearest(file string) string {
	candidates := []string{file}
	for _, p := range s.usedPackages() {
		candidates = append(candidates, path.Join(p.path, file))
	}
	if s.member != nil {
		candidates = append(candidates, strings.Repeat("../", strings.Count(s.member.dir, "/")+1)+file)
	}

	if at := slices.IndexFunc(candidates, func(name string) bool { return s.has(name) }); at >= 0 {
		return candidates[at]
	}
	return ""
}

// in returns a line of a shell that runs a command in a directory.
func in(dir, command string) string {
	if dir == "." {
		return command
	}
	return "(cd " + dir + " && " + command + ")"
}

// installFromRoot installs the packages of the whole monorepo, so that its apps share that layer. The template's first stage
// has their manifests, without the scripts. These need the sources, and run afterward.
func (v *server) installFromRoot(to *stageSteps, install string) {
	m, manager := v.src.member, v.src.packageManager()
	to.Install = append(to.Install, "COPY --from=manifests --chown=node:node /app ./", install)

	to.Steps = append(to.Steps, "WORKDIR "+path.Join(appDir, m.dir))
	all := slices.Concat([]usedPackage{{m.root, appDir}}, m.used, []usedPackage{{v.src, "."}})
	for _, p := range all {
		for _, script := range p.src.npm.installScripts() {
			to.Steps = append(to.Steps, run(in(p.path, manager.program+" run "+script)))
		}
	}
}

// usedBuilds returns the commands that build the packages which an app uses.
func (v *server) usedBuilds() (commands []string) {
	manager := v.src.packageManager()
	for _, p := range v.src.usedPackages() {
		if p.src.npm.Scripts.Build == "" {
			continue
		}
		// Only pnpm finds them by itself, also those that are added later.
		if manager.program == "pnpm" && plainName.MatchString(v.src.npm.Name) {
			return []string{"pnpm --filter '" + v.src.npm.Name + "^...' --if-present run build"}
		}
		commands = append(commands, in(p.path, manager.program+" run build"))
	}
	return commands
}
