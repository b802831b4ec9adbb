// Package ignore matches paths with the patterns of .gitignore and .dockerignore files.
package ignore

import (
	"path"
	"regexp"
	"strings"
)

// byteOrderMark is what some editors write at the beginning of a file. Neither Git nor Docker
// takes it for a part of the first pattern.
const byteOrderMark = "\ufeff"

// Result is what a file's patterns say about a path.
type Result int

// The last pattern that matches decides.
const (
	NoMatch Result = iota
	Ignored
	Kept // by a pattern that begins with "!"
)

// Rules are the patterns of one file, in its order. Those that are malformed match nothing.
type Rules []rule

type rule struct {
	expr       *regexp.Regexp
	keep       bool   // begins with "!"
	folderOnly bool   // matches only folders
	literal    string // the pattern up to its first wildcard
}

// Match matches a path, which is relative to the folder of the file, has slashes and is
// clean.
func (r Rules) Match(path string, isFolder bool) Result {
	for i := len(r) - 1; i >= 0; i-- {
		if (isFolder || !r[i].folderOnly) && r[i].expr.MatchString(path) {
			if r[i].keep {
				return Kept
			}
			return Ignored
		}
	}
	return NoMatch
}

// MayKeepBelow reports whether something in a folder could be Kept.
func (r Rules) MayKeepBelow(folder string) bool {
	folder += "/"
	for _, rule := range r {
		if rule.keep && (strings.HasPrefix(folder, rule.literal) || strings.HasPrefix(rule.literal, folder)) {
			return true
		}
	}
	return false
}

// ParseGit reads a .gitignore file. A path in a folder that is Ignored is ignored too,
// whatever Match says about it. With foldCase, upper and lower case are the same. Unlike in
// Git, wildcards match characters, not bytes.
func ParseGit(text string, foldCase bool) Rules {
	flags := "(?s)"
	if foldCase {
		flags = "(?si)"
	}
	var rules Rules
	for line := range strings.Lines(strings.TrimPrefix(text, byteOrderMark)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		line = trimSpaces(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
		pattern, keep := strings.CutPrefix(line, "!")
		pattern, folderOnly := strings.CutSuffix(pattern, "/")
		if anywhere := !strings.Contains(pattern, "/"); anywhere && pattern != "" {
			pattern = "**/" + pattern
		}
		pattern = strings.TrimPrefix(pattern, "/")
		rules = rules.add(flags, pattern, "$", gitStars(keep), rule{keep: keep, folderOnly: folderOnly})
	}
	return rules
}

// trimSpaces removes the spaces at the end of a line, except for a space that a backslash escapes.
func trimSpaces(line string) string {
	trimmed := strings.TrimRight(line, " ")
	backslashes := len(trimmed) - len(strings.TrimRight(trimmed, `\`))
	if backslashes%2 == 1 && len(trimmed) < len(line) {
		return line[:len(trimmed)+1]
	}
	return trimmed
}

// ParseDocker reads a .dockerignore file. Unlike with ParseGit, a pattern that matches a folder also matches the
// paths in it.
func ParseDocker(text string) Rules {
	var rules Rules
	for line := range strings.Lines(strings.TrimPrefix(text, byteOrderMark)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		pattern, keep := strings.CutPrefix(line, "!")
		pattern = strings.TrimPrefix(path.Clean("/"+strings.TrimSpace(pattern)), "/")
		rules = rules.add("(?s)", pattern, "(?:/.*)?$", dockerStars, rule{keep: keep})
	}
	return rules
}

func (r Rules) add(flags, pattern, end string, stars stars, rule rule) Rules {
	if pattern == "" {
		return r
	}
	translated, ok := translate(pattern, stars)
	if !ok {
		return r
	}
	expr, err := regexp.Compile(flags + "^" + translated + end)
	if err != nil {
		return r
	}
	rule.expr, rule.literal = expr, pattern
	if i := strings.IndexAny(pattern, wildcards); i >= 0 {
		rule.literal = pattern[:i]
	}
	return append(r, rule)
}
