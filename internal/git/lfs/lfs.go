// Package lfs finds the pointers that Git leaves in place of files in Git LFS whose content was not
// fetched. It must not know where a folder comes from, nor how git is run.
package lfs

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// Bounds of the size of a pointer, in bytes.
const (
	minPointer = 100
	maxPointer = 1023
)

// pointer is the format of the specification, with the line ends that Git may give text files.
var pointer = regexp.MustCompile(`^version https://(git-lfs|hawser)\.github\.com/spec/v1\r?\n` +
	`(ext-.*\n)*` +
	`oid sha256:[0-9a-f]{64}\r?\nsize [0-9]+\s*$`)

// Git runs the git program in a directory and returns what it prints.
type Git func(dir string, args ...string) (string, error)

// Pointers are the paths of pointers below a directory, with slashes.
type Pointers []string

// Pointers returns the pointers below a directory of a working tree, also those in submodules.
func (git Git) Pointers(dir string) (Pointers, error) {
	names, err := git(dir, "ls-files", "-z", "--", ":(attr:filter=lfs)")
	if err != nil {
		return nil, err
	}
	var found Pointers
	for name := range strings.SplitSeq(names, "\x00") {
		if isPointer(filepath.Join(dir, name)) {
			found = append(found, name)
		}
	}
	entries, err := git(dir, "ls-files", "-z", "--stage")
	if err != nil {
		return nil, err
	}
	for entry := range strings.SplitSeq(entries, "\x00") {
		_, name, _ := strings.Cut(entry, "\t")
		if !strings.HasPrefix(entry, "160000 ") {
			continue
		}
		if _, err := os.Lstat(filepath.Join(dir, name, ".git")); err != nil {
			continue // the submodule is not checked out
		}
		below, err := git.Pointers(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		for _, file := range below {
			found = append(found, path.Join(name, file))
		}
	}
	return found, nil
}

// Among returns the pointers among the named files below dir, which need not be in a repository. A file that only
// looks like a pointer, such as test data, does not count if its repository says that the file is not in Git LFS.
// An unpacked archive of a repository cannot say so.
func (git Git) Among(dir string, names []string) Pointers {
	var found Pointers
	for _, name := range names {
		file := filepath.Join(dir, name)
		if !isPointer(file) {
			continue
		}
		if len(found) == 0 { // one certain pointer is enough to refuse, so git is not asked about later ones
			out, err := git(filepath.Dir(file), "check-attr", "-z", "filter", "--", filepath.Base(file))
			if err == nil && !strings.HasSuffix(out, "\x00lfs\x00") {
				continue
			}
		}
		found = append(found, name)
	}
	return found
}

func isPointer(file string) bool {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() || info.Size() < minPointer || info.Size() > maxPointer {
		return false
	}
	content, err := os.ReadFile(file)
	return err == nil && pointer.Match(content)
}

// Refuse returns an error that ends with the advice, nil if there are no pointers.
func (p Pointers) Refuse(advice string) error {
	if len(p) == 0 {
		return nil
	}
	files := fmt.Sprintf("%q is only a Git LFS pointer", p[0])
	if len(p) > 1 {
		files = fmt.Sprintf("%q and %s are only Git LFS pointers", p[0], amount.Count(len(p)-1, "other file"))
	}
	return errs.New(errs.Invalid, "%s, without the content: %s", files, advice)
}

// Pull is the advice for a user's own working tree.
const Pull = `install git-lfs, and run "git lfs install" and "git lfs pull" in the repository or submodule`
