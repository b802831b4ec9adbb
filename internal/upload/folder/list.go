package folder

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/statedir"
	"waypoint/internal/upload"
)

// lister lists the files that are sent.
type lister struct {
	ctx    context.Context
	dir    string
	root   *os.Root
	rules  rules
	own    statedir.Own
	files  []*uploadpb.File
	needed []string // files that are listed although they are ignored
	size   int64
	sizes  map[string]int64 // by the first part of the path
}

// list lists a folder. ignored says that Git ignores it.
func (l *lister) list(dir string, git []gitRules, ignored bool) error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	entries, err := fs.ReadDir(l.root.FS(), dir)
	if err != nil {
		return errs.New(errs.Invalid, "read the project's folder: %w", err)
	}
	if git, err = l.gitRules(dir, git); err != nil {
		return err
	}
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		ignoredByGit, leftOut := l.rules.decide(name, entry.IsDir(), ignored, git)
		mayBeSent := !leftOut || entry.IsDir() || l.rules.required[name]
		if entry.Name() == gitFolder || mayBeSent && l.own.Has(l.root.FS(), name, entry) {
			continue
		}
		switch {
		case leftOut && !entry.IsDir() && l.rules.required[name]:
			l.needed = append(l.needed, name)
			err = l.add(name, entry)
		case leftOut && !(entry.IsDir() && l.rules.needed(name)):
			// Nothing of this entry is sent.
		case !entry.IsDir():
			err = l.add(name, entry)
		default:
			before := len(l.files)
			err = l.list(name, git, ignoredByGit)
			// A folder gets an entry of its own only if nothing in it is listed.
			if err == nil && len(l.files) == before && !leftOut {
				err = l.add(name, entry)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// gitRules adds the rules of a folder to the rules of the folders above it. If the folder is the root of another
// repository, the patterns of that clone are added too.
func (l *lister) gitRules(dir string, above []gitRules) (all []gitRules, err error) {
	all = slices.Clip(above)
	var to gitRules
	if dir != "." {
		to.cut = dir + "/"
		if at := filepath.Join(l.dir, dir); isRoot(at) {
			if all, err = l.rules.settings.add(all, excludeFile(at), os.ReadFile, to); err != nil {
				return nil, err
			}
		}
	}
	return l.rules.settings.add(all, path.Join(dir, gitIgnore), l.root.ReadFile, to)
}

func (l *lister) add(name string, entry fs.DirEntry) error {
	if err := upload.CheckPath(name); err != nil {
		return err
	}
	info, err := entry.Info()
	if err != nil {
		return errs.New(errs.Invalid, "read the project's folder: %w", err)
	}
	file := &uploadpb.File{Path: name, Modified: info.ModTime().UnixNano()}
	switch {
	case info.IsDir():
		file.Kind, file.Modified = uploadpb.Kind_KIND_FOLDER, 0
	case info.Mode()&fs.ModeSymlink != 0:
		file.Kind, file.Modified = uploadpb.Kind_KIND_LINK, 0
		if file.Target, err = l.root.Readlink(name); err != nil {
			return errs.New(errs.Invalid, "read the project's folder: %w", err)
		}
		if err := checkLink(l.root, file); err != nil {
			return err
		}
	case !info.Mode().IsRegular():
		return errs.New(errs.Invalid,
			"%s is neither a file nor a folder nor a link and cannot be sent: name it in .dockerignore",
			name)
	case info.Mode()&0o111 != 0:
		file.Kind = uploadpb.Kind_KIND_PROGRAM
	}
	l.files = append(l.files, file)
	if info.Mode().IsRegular() {
		first, _, _ := strings.Cut(name, "/")
		l.sizes[first] += info.Size()
		l.size += info.Size()
	}
	return l.checkLimits()
}

// checkLimits stops early, before everything is read.
func (l *lister) checkLimits() error {
	if l.size <= upload.MaxBytes && len(l.files) <= upload.MaxFiles {
		return nil
	}
	largest := ""
	for name, size := range l.sizes {
		if size > l.sizes[largest] {
			largest = name
		}
	}
	return errs.New(errs.Exhausted,
		"the project's folder is too large to be sent: at most %d files with %d MiB. The largest part is %q: "+
			"name what the build does not need in .dockerignore or .gitignore",
		upload.MaxFiles, upload.MaxBytes>>20, largest)
}

// checkLink refuses a link that leads out of the folder, also by way of other links.
func checkLink(root *os.Root, file *uploadpb.File) error {
	if _, err := root.Stat(file.GetPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return upload.Leaves(file.GetPath(), file.GetTarget())
	}
	return nil
}
