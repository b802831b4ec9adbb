package main

import (
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// declaration is where a top-level test function stands.
type declaration struct {
	file string // from the repository's root
	name string
}

func (d declaration) in(s *suite) test {
	return test{suite: s, pkg: filepath.Dir(d.file), name: d.name}
}

// compilesWith reports whether the test exists with these build tags, which are separated by commas.
func (d declaration) compilesWith(tags string) bool {
	tagged := build.Default
	tagged.BuildTags = strings.Split(tags, ",")
	matches, _ := tagged.MatchFile(filepath.Split(d.file)) // The linters reject a file whose constraints cannot be read.
	return matches
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)

// declarations finds all tests below the current directory.
func declarations() (all []declaration, err error) {
	err = filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "testdata"}, entry.Name()) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(path)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			all = append(all, declaration{file: path, name: string(match[1])})
		}
		return err
	})
	return all, err
}
