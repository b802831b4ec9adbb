package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/version"
)

// changedSinceRelease returns the files that differ from those of the previous release.
func changedSinceRelease() ([]string, error) {
	release := version.Build().GetPrevious()
	commit, err := os.ReadFile(filepath.Join("test/released/testdata", release, "commit"))
	if err != nil {
		return nil, err
	}
	diff := exec.Command("git", "diff", "--name-only", "--no-renames", "-z", strings.TrimSpace(string(commit)), "--")
	diff.Stderr = os.Stderr
	names, err := diff.Output()
	if err != nil {
		return nil, fmt.Errorf("compare with release %s, which a shallow clone lacks: %w", release, err)
	}
	return strings.Split(string(names), "\x00"), nil
}

// withoutNeedlessRepeats leaves out the tests that would only run again on another kernel or version, although neither
// they nor the code that depends on that version has changed.
func withoutNeedlessRepeats(tests []test, declared []declaration, changed []string) []test {
	return slices.DeleteFunc(slices.Clone(tests), func(t test) bool {
		if t.suite.subjects == nil || slices.ContainsFunc(changed, t.suite.isSubject) {
			return false
		}
		return slices.ContainsFunc(declared, func(d declaration) bool {
			if d.name != t.name || d.in(t.suite) != t {
				return false
			}
			runsElsewhere := d.compilesWith("faults")
			return runsElsewhere && !slices.Contains(changed, d.file)
		})
	})
}

func (s *suite) isSubject(file string) bool {
	contains := func(dir string) bool { return strings.HasPrefix(file, dir+"/") }
	isForTests := strings.HasSuffix(file, "_test.go") || strings.HasSuffix(filepath.Dir(file), "test")
	return !isForTests && slices.ContainsFunc(s.subjects, contains)
}
