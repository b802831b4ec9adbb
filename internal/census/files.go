package census

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

const (
	// maxDepth is the depth of the last directories that get an item of their own.
	maxDepth = 3
	// maxSiblings is how many directories in one directory can get such items. More are named by hashes or by users.
	maxSiblings = 30
	// listBatch bounds the memory for a directory with many entries.
	listBatch = 1000
	// programExtensions are those of files that do not count. Some apps keep their program in a volume, and replace it.
	programExtensions = ".php .js .mjs .cjs .ts .map .css .scss .vue .twig .py .pyc .rb .mo .po .jar .so .pid"
)

// Count reports the items of a volume. It follows no links.
func Count(v Volume, report func(Item)) {
	if info, err := os.Stat(v.Path); err != nil || !info.IsDir() {
		return // Docker mounts single files too, such as /etc/hosts.
	}
	if IsDisposable(path.Base(v.Path)) {
		return
	}
	c := counter{Volume: v, report: report, programs: strings.Fields(programExtensions)}
	report(c.item(Scope, ".", "the volume at "+v.Path))
	c.directory(".", 0)
}

type counter struct {
	Volume
	report   func(Item)
	programs []string
}

func (c counter) item(kind Kind, name, title string) Item {
	return Item{Kind: kind, Key: path.Join(c.Root, name) + "/", Scope: path.Clean(c.Root) + "/", Title: title}
}

func (c counter) uncounted(name string, err error) {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		err = pathErr.Err
	}
	c.report(c.item(Uncounted, name, fmt.Sprintf("%s (%v)", path.Join(c.Path, name), err)))
}

// directory returns the totals in and below a directory. It reports them too, down to maxDepth.
func (c counter) directory(name string, depth int) Item {
	total := c.item(Directory, name, "directory "+path.Join(c.Path, name))
	if server := serverIn(path.Join(c.Path, name)); server != "" {
		c.report(c.item(Server, name, server))
		return total
	}
	var below []string
	err := eachEntry(path.Join(c.Path, name), func(entry fs.DirEntry) {
		switch {
		case entry.IsDir() && !IsDisposable(entry.Name()) && entry.Name() != "lost+found":
			below = append(below, path.Join(name, entry.Name()))
		case entry.Type().IsRegular():
			c.file(path.Join(name, entry.Name()), entry, &total)
		}
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.uncounted(name, err)
	}
	next := depth + 1
	if depth < maxDepth && len(below) > maxSiblings {
		c.report(c.item(Folded, name, ""))
		next = maxDepth + 1
	}
	for _, child := range below {
		part := c.directory(child, next)
		total.Count += part.Count
		total.Bytes += part.Bytes
	}
	if depth <= maxDepth && total.Count > 0 {
		c.report(total)
	}
	return total
}

func eachEntry(dir string, visit func(fs.DirEntry)) error {
	opened, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer opened.Close()
	for {
		entries, err := opened.ReadDir(listBatch)
		for _, entry := range entries {
			visit(entry)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// serverIn returns the database server whose data directory this is, or "".
func serverIn(dir string) string {
	for _, marker := range [][2]string{{"global/pg_control", PostgreSQL}, {"ibdata1", MySQL}, {"WiredTiger", MongoDB}} {
		if _, err := os.Lstat(path.Join(dir, marker[0])); err == nil {
			return marker[1]
		}
	}
	return ""
}

// file adds a file to a total. For a SQLite database, it reports the tables instead of adding its size, which VACUUM changes.
func (c counter) file(name string, entry fs.DirEntry, total *Item) {
	isSidecar := strings.HasSuffix(name, "-wal") || strings.HasSuffix(name, "-shm") || strings.HasSuffix(name, "-journal")
	if isSidecar || IsDisposable(entry.Name()) || slices.Contains(c.programs, path.Ext(name)) {
		return
	}
	info, err := entry.Info()
	if err != nil {
		return // It has just been deleted.
	}
	total.Count++
	whole := path.Join(c.Path, name)
	if !isSQLite(whole, info.Size()) {
		total.Bytes += info.Size()
		return
	}
	tables, err := countRows(whole)
	if err != nil {
		c.uncounted(name, err)
		return
	}
	for table, found := range tables {
		item := c.item(KindOfTable(table), name, "table "+table+" in "+whole)
		item.Key += table
		item.Count = found.rows
		c.report(item)
		c.report(Item{Kind: Columns, Key: item.Key, Title: strings.Join(found.columns, " ")})
	}
}
