package pack

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/internal/ignore"
	"waypoint/internal/textfile"
)

// gitIgnored finds the files of an app that .gitignore lists. They often have passwords, as .env does.
type gitIgnored struct {
	dir   string                  // of the app
	root  string                  // of its repository; dir if it is in none
	rules map[string]ignore.Rules // by folder
	found []string                // folders end with a slash, and stand for their content
}

func newGitIgnored(dir string) *gitIgnored {
	g := &gitIgnored{dir: filepath.Clean(dir), root: filepath.Clean(dir), rules: map[string]ignore.Rules{}}
	for folder := g.dir; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if _, err := os.Lstat(filepath.Join(folder, ".git")); err == nil {
			g.root = folder
			break
		}
	}
	return g
}

// add looks at a file or folder of the app. The content of a folder must come right after it.
func (g *gitIgnored) add(name string, isFolder bool) {
	if n := len(g.found); n > 0 && strings.HasSuffix(g.found[n-1], "/") && strings.HasPrefix(name, g.found[n-1]) || !g.lists(name, isFolder) {
		return
	}
	if isFolder {
		name += "/"
	}
	g.found = append(g.found, name)
}

// lists reports whether the nearest .gitignore that has a pattern for a name ignores it.
func (g *gitIgnored) lists(name string, isFolder bool) bool {
	file := filepath.Join(g.dir, name)
	for folder := file; folder != g.root; {
		folder = filepath.Dir(folder)
		rules, known := g.rules[folder]
		if !known {
			text, _ := textfile.ReadFile(filepath.Join(folder, ".gitignore"), maxText) // then it lists nothing
			rules = ignore.ParseGit(string(text), false)
			g.rules[folder] = rules
		}
		below, _ := filepath.Rel(folder, file) // it is in the folder
		if result := rules.Match(filepath.ToSlash(below), isFolder); result != ignore.NoMatch {
			return result == ignore.Ignored
		}
	}
	return false
}

// warn names what was found, that in the app's own directory first.
func (g *gitIgnored) warn(output io.Writer) {
	const most = 10
	if len(g.found) == 0 {
		return
	}
	depth := func(name string) int { return strings.Count(strings.TrimSuffix(name, "/"), "/") }
	slices.SortStableFunc(g.found, func(a, b string) int { return depth(a) - depth(b) })
	list := strings.Join(g.found[:min(len(g.found), most)], ", ")
	if len(g.found) > most {
		list += fmt.Sprintf(" and %d more", len(g.found)-most)
	}
	fmt.Fprintf(output, "Warning: the image gets files that .gitignore lists: %s; to leave them out, name them in \"ignore\" of use \"pack\"\n", list)
}
