package starter

import (
	"regexp"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// firstAllowed returns the first of the candidates, such as "24" or "3.13", whose newest release meets all constraints.
// It ignores constraints that it cannot read, and returns "" if no candidate fits.
func firstAllowed(candidates []string, constraints ...string) string {
	var parsed []*semver.Constraints
	for _, text := range constraints {
		if c, err := semver.NewConstraint(inNpmSyntax(text)); err == nil {
			parsed = append(parsed, c)
		}
	}
	for _, candidate := range candidates {
		newest := semver.MustParse(candidate + strings.Repeat(".99", 2-strings.Count(candidate, ".")))
		if !slices.ContainsFunc(parsed, func(c *semver.Constraints) bool { return !c.Check(newest) }) {
			return candidate
		}
	}
	return ""
}

// inNpmSyntax translates the operators of Python, Bundler and Composer.
func inNpmSyntax(constraint string) string {
	for _, rule := range [][2]string{
		{`~[=>] *(\d+\.\d+\.\d+)`, "~$1"},
		{`~[=>] *`, "^"},
		{`==`, "="},
		{`\|+`, "||"},
	} {
		constraint = regexp.MustCompile(rule[0]).ReplaceAllString(constraint, rule[1])
	}
	return constraint
}

// declaredVersion returns the version of a language that files for version managers name, or "".
func (s sources) declaredVersion(tool string, files ...string) string {
	const version = `(\d+(?:\.\d+){0,2})`
	if found := s.value(`^\s*(?:[a-z]+-|v)?`+version, files...); found != "" {
		return found
	}
	return s.value(`(?m)^`+tool+`\s*=?\s*"?`+version, ".tool-versions", "mise.toml", ".mise.toml")
}

// allowedVersion is like firstAllowed. If no candidate fits, it returns the first version that the constraint names.
func allowedVersion(candidates []string, constraint string) string {
	if found := firstAllowed(candidates, constraint); found != "" {
		return found
	}
	return regexp.MustCompile(`\d+(\.\d+){0,2}`).FindString(constraint)
}
