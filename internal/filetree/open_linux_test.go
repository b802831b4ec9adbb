package filetree

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/test/must"
)

// hold keeps a file open until the test ends.
func hold(t *testing.T, name string, flags int) *os.File {
	file, err := os.OpenFile(name, flags, 0)
	must.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	return file
}

func TestOnlyFilesThatAreOpenForWritingAreRefused(t *testing.T) {
	for _, c := range []struct {
		name              string
		flags             int
		isMapped, refuses bool
	}{
		{"a reader", os.O_RDONLY, false, false},
		{"a mapping for reading", os.O_RDONLY, true, false},
		{"a writer", os.O_WRONLY | os.O_APPEND, false, true},
		{"a mapping for writing", os.O_RDWR, true, true},
	} {
		source, target := t.TempDir(), t.TempDir()
		put(t, source+"/file", "newer")
		put(t, target+"/file", "old")
		_ = os.Chown(target+"/file", 1000, 1000) // Only root can do this.
		file := hold(t, target+"/file", c.flags)
		if c.isMapped {
			protection := map[int]int{os.O_RDONLY: unix.PROT_READ, os.O_RDWR: unix.PROT_WRITE}[c.flags]
			memory, err := unix.Mmap(int(file.Fd()), 0, 3, protection, unix.MAP_SHARED)
			must.NoError(t, err)
			t.Cleanup(func() { _ = unix.Munmap(memory) })
			file.Close()
		}
		to := served(t, Dir{Path: target, Shared: true})
		_, err := Copy{From: Dir{Path: source}, To: to, Source: "file", Name: "file", Target: "/"}.Run()
		got, _ := os.ReadFile(target + "/file")
		if errs.Is(err, errs.Conflict) != c.refuses || (string(got) == "old") != c.refuses {
			t.Errorf("with %s: %v, and the file has %q", c.name, err, got)
		}
	}
}

func TestNoWriterChangesAnythingBesideAnOpenDatabase(t *testing.T) {
	copyOf := func(mirror bool, names ...string) func(Tree) error {
		source := t.TempDir()
		for _, name := range names {
			put(t, source+"/"+name, "newer")
		}
		return func(to Tree) error {
			_, err := Copy{From: served(t, Dir{Path: source}), To: to, Target: "/", Mirror: mirror}.Run()
			return err
		}
	}
	for name, write := range map[string]func(Tree) error{
		"a copy":        copyOf(false, "a", "z/db"),
		"a new journal": copyOf(false, "a", "z/db-wal"),
		"a mirror":      copyOf(true, "a"),
		"a file for z":  copyOf(true, "a", "z"),
		"a removal":     func(to Tree) error { return Remove(to, []string{"a", "z"}) },
		"a stream": func(to Tree) error {
			var stream bytes.Buffer
			_, err := Pack(to, "z/db", &stream)
			must.NoError(t, err)
			_, err = Unpack(to, "z", &stream)
			return err
		},
	} {
		target := t.TempDir()
		put(t, target+"/a", "old")
		put(t, target+"/z/db", "old")
		file := hold(t, target+"/z/db", os.O_RDWR)
		before := inventory(t, target)
		err := write(served(t, Dir{Path: target, Shared: true}))
		if !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), `db": an app has this file open`) {
			t.Errorf("%s: got %v", name, err)
		}
		if after := inventory(t, target); after != before {
			t.Errorf("%s has changed\n%s\nto\n%s", name, before, after)
		}
		must.NoError(t, copyOf(false, "a", "z/other")(served(t, Dir{Path: target, Shared: true})))
		file.Close()
		must.NoError(t, write(served(t, Dir{Path: target, Shared: true})))
	}
}

func TestAMountedFileCountsAsOpen(t *testing.T) {
	tree := Dir{Path: t.TempDir(), Shared: true, Mounted: []string{"/db"}}
	put(t, tree.Path+"/db", "rows")
	put(t, tree.Path+"/other", "")
	must.NoError(t, Remove(tree, []string{"other"}))
	if err := Remove(tree, []string{"."}); !errs.Is(err, errs.Conflict) {
		t.Errorf("got %v", err)
	}
}
