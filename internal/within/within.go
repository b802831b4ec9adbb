// Package within decides whether a path stays in a directory when its symbolic links are followed.
//
// It must not know what the files are for. It does not guard against a process that changes links at the same time.
package within

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Dir reports whether an absolute path leads to a directory or to something below it. The path need not exist, but a
// link that leads nowhere is not within. Callers must then use the path as filepath.Clean returns it, because the
// system reads ".." after a link in another way. A path through /proc is never within.
func Dir(dir, path string) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil || !filepath.IsAbs(path) {
		return false
	}
	path = filepath.Clean(path)
	for isMissing(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	if passesProc(path) {
		return false
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return false
	}
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// maxLinks is more than the number of links that any system follows in one path.
const maxLinks = 255

// passesProc reports whether an absolute path, or a link in it, leads through /proc. Links such as /proc/self/cwd lead
// elsewhere for a program that gets the path from this one.
func passesProc(path string) bool {
	at := "/"
	for links := 0; path != ""; {
		var name string
		name, path, _ = strings.Cut(path, "/")
		next := filepath.Join(at, name)
		if next == "/proc" || links > maxLinks {
			return true
		}
		target, err := os.Readlink(next)
		if err != nil { // It is no link.
			at = next
			continue
		}
		links++
		path = target + "/" + path
		if filepath.IsAbs(target) {
			at = "/"
		}
	}
	return false
}
