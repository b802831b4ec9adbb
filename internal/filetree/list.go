package filetree

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"waypoint/errs"
)

// Entry describes a file of any type.
type Entry struct {
	Path     string // relative to the listed path
	Mode     fs.FileMode
	Size     int64 // bytes; 0 unless the file is regular
	ModTime  time.Time
	UID, GID int
	Link     string // the target of a symbolic link
}

// entryFormat is a line of a list. Unlike JSON, it keeps names that are not UTF-8.
const entryFormat = "%q %d %d %d %d %d %d %q\n"

// Encode writes the entry as a line of the answer to ActionList.
func (e Entry) Encode(w io.Writer) error {
	_, err := fmt.Fprintf(w, entryFormat,
		e.Path, e.Mode, e.Size, e.ModTime.Unix(), e.ModTime.Nanosecond(), e.UID, e.GID, e.Link)
	return err
}

// scanEntry returns the next entry of a list, or nil at its end.
func scanEntry(lines *bufio.Scanner) (*Entry, error) {
	if !lines.Scan() || lines.Err() != nil {
		return nil, lines.Err()
	}
	var e Entry
	var seconds, nanos int64
	_, err := fmt.Sscanf(lines.Text(), entryFormat, &e.Path, &e.Mode, &e.Size, &seconds, &nanos, &e.UID, &e.GID, &e.Link)
	if err != nil {
		return nil, errs.New(errs.Invalid, "decode a list of files: %w", err)
	}
	e.ModTime = time.Unix(seconds, nanos)
	return &e, nil
}

func readEntries(r io.Reader, visit func(Entry) error) error {
	lines := bufio.NewScanner(r)
	for {
		e, err := scanEntry(lines)
		if e == nil {
			return err
		}
		if err := visit(*e); err != nil {
			return err
		}
	}
}

// Page selects files of a directory, in the order of their names. The zero value selects all.
type Page struct {
	After []byte // the last name of the page before; as a string, JSON would change a name that is not UTF-8
	Limit int    // how many files follow that name at most; 0 for no limit
}

// Filter returns a function that takes the paths of a list in their order, and reports whether each is on the page.
// The listed directory itself is on every page.
func (p Page) Filter() func(name string) bool {
	count := 0
	return func(name string) bool {
		if name == "." {
			return true
		}
		if name <= string(p.After) {
			return false
		}
		count++
		return p.Limit == 0 || count <= p.Limit
	}
}

// source is the file or directory at which a walk begins.
type source struct {
	root    *os.Root
	path    string
	follows bool // a link at path is followed
}

// found is a file that a walk has reached.
type found struct {
	Entry
	dir  *os.Root
	name string // in dir
	info fs.FileInfo
}

func describe(dir *os.Root, name, listedAs string, stat func(string) (fs.FileInfo, error)) (found, error) {
	info, err := stat(name)
	if err != nil {
		return found{}, err
	}
	owner := ownerOf(info)
	e := Entry{Path: listedAs, Mode: info.Mode(), ModTime: info.ModTime(), UID: owner.UID, GID: owner.GID}
	if e.Mode.IsRegular() {
		e.Size = info.Size()
	} else if e.Mode.Type() == fs.ModeSymlink {
		e.Link, err = dir.Readlink(name)
	}
	return found{Entry: e, dir: dir, name: name, info: info}, err
}

func ownerOf(info fs.FileInfo) Owner {
	stat := info.Sys().(*syscall.Stat_t)
	return Owner{int(stat.Uid), int(stat.Gid)}
}

// list answers ActionList. Of the files that are not on the page it reads only the names, which it must sort.
func (s source) list(depth int, page Page, out io.Writer) error {
	encode := func(f found) error { return f.Encode(out) }
	if depth != 1 {
		return s.walk(depth, encode)
	}
	return s.walk(0, func(top found) error {
		if err := encode(top); err != nil || !top.Mode.IsDir() {
			return err
		}
		return top.walkFiles(0, page, encode)
	})
}

// walk visits files in the order of List. It leaves out those that are deleted meanwhile.
func (s source) walk(depth int, visit func(found) error) error {
	stat := s.root.Lstat
	if s.follows {
		stat = s.root.Stat
	}
	top, err := describe(s.root, s.path, ".", stat)
	if err != nil {
		return named(s.path, err)
	}
	return top.walk(depth, visit)
}

func (f found) walk(depth int, visit func(found) error) error {
	if err := visit(f); err != nil || !f.Mode.IsDir() || depth == 0 {
		return err
	}
	return f.walkFiles(depth-1, Page{}, visit)
}

// walkFiles walks the files of a directory that are on a page.
func (f found) walkFiles(depth int, page Page, visit func(found) error) error {
	dir, err := f.dir.OpenRoot(f.name)
	if err != nil {
		return named(f.Path, err)
	}
	defer dir.Close()
	names, err := namesIn(dir, "")
	if err != nil {
		return named(f.Path, err)
	}
	count := 0
	for _, name := range names {
		if name <= string(page.After) {
			continue
		}
		if page.Limit > 0 && count == page.Limit {
			break
		}
		child, err := describe(dir, name, path.Join(f.Path, name), dir.Lstat)
		if err == nil {
			count++
			err = child.walk(depth, visit)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// namesIn returns the sorted names in a directory that have a prefix.
func namesIn(dir *os.Root, prefix string) ([]string, error) {
	file, err := dir.Open(".")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	names, err := file.Readdirnames(0)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
	slices.Sort(names)
	return names, err
}

func removeWithPrefix(dir *os.Root, prefix string) error {
	names, err := namesIn(dir, prefix)
	for _, name := range names {
		err = errors.Join(err, dir.RemoveAll(name))
	}
	return err
}

// named replaces the system call and the partial path in an error by the path that users know.
func named(name string, err error) error {
	if err == nil {
		return nil
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	return fmt.Errorf("%q: %w", name, err)
}
