package folder

import (
	"os"
	"path"
	"path/filepath"
	"strings"

	"waypoint/internal/ignore"
)

const (
	gitFolder  = ".git"
	gitIgnore  = ".gitignore"
	dockerFile = ".dockerignore"
)

// always returns the patterns of names that are sent even if they are ignored: project files
// need their variables, and Docker reads these files whatever .dockerignore says.
func always() []string {
	return []string{"waypoint.hcl", "*.wpvars", "Dockerfile*", "*.Dockerfile", "*.dockerfile", "*.dockerignore"}
}

// rules decide what is left out.
type rules struct {
	docker   ignore.Rules
	settings gitSettings
	tracked  map[string]bool // files that Git has although they are ignored, and their folders
	required map[string]bool // files that the project reads, and their folders
}

// readRules returns the rules of the project's folder, and those of Git that begin above it.
func readRules(dir string) (rules, []gitRules, error) {
	r := rules{tracked: trackedAlthoughIgnored(dir), settings: readSettings(dir)}
	patterns, err := readPatterns(filepath.Join(dir, dockerFile), os.ReadFile)
	if err != nil {
		return r, nil, err
	}
	r.docker = ignore.ParseDocker(patterns)
	above, err := r.settings.readAbove(dir)
	return r, above, err
}

// require makes the rules keep files with these absolute paths.
func (r *rules) require(dir string, paths []string) {
	r.required = map[string]bool{}
	for _, file := range paths {
		name, err := filepath.Rel(dir, file)
		if err != nil {
			continue
		}
		for name = filepath.ToSlash(name); filepath.IsLocal(name) && name != "."; name = path.Dir(name) {
			r.required[name] = true
		}
	}
}

// decide reports whether a path is ignored by Git, and whether it is left out. above says
// that Git ignores its folder.
func (r rules) decide(name string, isFolder, above bool, git []gitRules) (ignored, leftOut bool) {
	ignored = above
	for i := len(git) - 1; i >= 0 && !ignored; i-- {
		result := git[i].Match(git[i].add+strings.TrimPrefix(name, git[i].cut), isFolder)
		if result != ignore.NoMatch {
			ignored = result == ignore.Ignored
			break
		}
	}
	switch r.docker.Match(name, isFolder) {
	case ignore.Ignored:
		leftOut = true
	case ignore.NoMatch:
		leftOut = ignored && !r.tracked[name]
	}
	return ignored, leftOut && (isFolder || !isAlwaysSent(name))
}

func isAlwaysSent(name string) bool {
	for _, pattern := range always() {
		if ok, _ := path.Match(pattern, path.Base(name)); ok {
			return true
		}
	}
	return false
}

// needed reports whether something in a folder that is left out may be sent.
func (r rules) needed(folder string) bool {
	return r.tracked[folder] || r.required[folder] || r.docker.MayKeepBelow(folder)
}
