package filetree

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/test/must"
)

// served returns a tree as it is seen through a connection.
func served(t *testing.T, tree Tree) Tree {
	ours, theirs := net.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() { _ = Serve(&Pipes{In: theirs, Out: theirs}, tree) })
	t.Cleanup(func() {
		ours.Close()
		serving.Wait()
	})
	return Remote{Conn: &Pipes{In: ours, Out: ours}, Abort: func(error) { ours.Close() }}
}

func put(t testing.TB, name, content string) {
	must.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must.NoError(t, os.WriteFile(name, []byte(content), 0o644))
}

// inventory describes all files below a directory, without the code under test.
func inventory(t testing.TB, dir string) string {
	var text strings.Builder
	must.NoError(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || name == dir {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		content, _ := os.Readlink(name)
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(name)
			must.NoError(t, err)
			content = fmt.Sprint(digest(string(data)), " ", stat.Nlink)
		}
		fmt.Fprintln(&text, name[len(dir):], info.Mode(), stat.Uid, stat.Gid, info.ModTime().UnixNano(), content)
		return nil
	}))
	return text.String()
}

func wantSame(t *testing.T, source, target string) {
	t.Helper()
	if want, got := inventory(t, source), inventory(t, target); got != want {
		t.Fatalf("the copy has\n%s\nwant\n%s", got, want)
	}
}

func randomTree(t *testing.T, r *rand.Rand, dir string, depth int) {
	var file string
	for _, base := range []string{"a", "a.b", "a b", "-", "a\n\"", "ä", strings.Repeat("x", 200)} {
		name := filepath.Join(dir, base)
		switch kind := r.IntN(6); {
		case kind == 0 && depth > 0:
			must.NoError(t, os.Mkdir(name, 0o750))
			randomTree(t, r, name, depth-1)
		case kind == 1:
			must.NoError(t, os.Symlink([]string{"/nowhere", "../a", "a"}[r.IntN(3)], name))
		case kind == 2 && file != "":
			must.NoError(t, os.Link(file, name))
		case kind < 5:
			file = name
			put(t, name, strings.Repeat(fmt.Sprint(r.Int()), r.IntN(100)))
			must.NoError(t, os.Chmod(name, 0o400|fs.FileMode(r.IntN(0o777))))
			must.NoError(t, os.Chtimes(name, time.Time{}, time.Unix(r.Int64N(2e9), r.Int64N(1e9))))
		}
		_ = os.Lchown(name, r.IntN(1<<24), r.IntN(100)) // Only root can do this.
	}
}

func TestAMirrorMakesAnyTreeEqualToAnyOther(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			source, target := t.TempDir(), t.TempDir()
			randomTree(t, r, source, 3)
			randomTree(t, r, target, 3)
			var stream bytes.Buffer
			_, err := Pack(Dir{Path: source}, ".", &stream)
			must.NoError(t, err)
			download := t.TempDir()
			_, err = Unpack(Dir{Path: download}, ".", &stream)
			must.NoError(t, err)
			wantSame(t, source, download)

			to := served(t, Dir{Path: target, Shared: seed%2 == 0})
			c := Copy{From: served(t, Dir{Path: source}), To: to, Target: "/", Mirror: true}
			for attempt := range 2 {
				stats, err := c.Run()
				must.NoError(t, err)
				wantSame(t, source, target)
				if attempt > 0 && stats.Bytes > 0 {
					t.Errorf("unchanged files were sent again: %+v", stats)
				}
			}
		})
	}
}

func TestCopiesGoWhereCpPutsThem(t *testing.T) {
	for _, c := range []struct{ source, name, target, want string }{
		{"dir/file", "file", "new", "new"},
		{"dir/file", "file", "new/er/", "new/er/file"},
		{"dir/file", "file", "old", "old/file"},
		{"dir/file", "file", "link", "old/file"},
		{"dir/file", "file", "old/other", "old/other"},
		{"dir", "dir", "new", "new/file"},
		{"dir", "dir", "old", "old/dir/file"},
		{"dir", ".", "old", "old/file"},
	} {
		source, target := t.TempDir(), t.TempDir()
		put(t, source+"/dir/file", "new")
		put(t, target+"/old/other", "older")
		must.NoError(t, errors.Join(os.Symlink("old", target+"/link"), os.Chmod(target+"/old", 0o777)))
		to := Dir{Path: target, Within: c.target}
		_, err := Copy{From: Dir{Path: source}, To: to, Source: c.source, Name: c.name, Target: c.target}.Run()
		got, _ := os.ReadFile(filepath.Join(target, c.want))
		all := inventory(t, target)
		keepsOthers := strings.Contains(all, "/old/other") && strings.Contains(all, "/old drwxrwxrwx")
		if err != nil || string(got) != "new" || !keepsOthers || strings.Contains(all, partPrefix) {
			t.Errorf("%+v: %v, with the files\n%s", c, err, all)
		}
	}
}

// breaking fails after some bytes.
type breaking struct{ left int }

func (b *breaking) Write(p []byte) (int, error) {
	b.left -= len(p)
	if b.left < 0 {
		return 0, io.ErrNoProgress
	}
	return len(p), nil
}

func TestACopyContinuesUnlessItsSourceHasChanged(t *testing.T) {
	content := make([]byte, 4*largeFile)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content[:3*largeFile]) // The rest becomes a hole.
	for _, name := range []string{"dir", "dir/large"} {
		for _, changes := range []bool{false, true} {
			source, target := t.TempDir(), t.TempDir()
			put(t, source+"/dir/large", string(content))
			must.NoError(t, os.Chtimes(source+"/dir/large", time.Time{}, time.Unix(1, 0)))
			c := Copy{From: Dir{Path: source}, To: Dir{Path: target}, Source: name, Target: name, Name: filepath.Base(name)}
			c.Progress = &breaking{left: 2 * largeFile}
			if _, err := c.Run(); !errors.Is(err, io.ErrNoProgress) || strings.Contains(inventory(t, target), "large") {
				t.Fatalf("after the break: %v, with the files\n%s", err, inventory(t, target))
			}
			if changes {
				put(t, source+"/dir/large", "other"+string(content[5:]))
			}
			c.Progress = nil
			stats, err := c.Run()
			must.NoError(t, err)
			wantSame(t, source+"/dir", target+"/dir")
			if (stats.Bytes == int64(len(content))) != changes {
				t.Errorf("%s, changed: %t: %d bytes were sent", name, changes, stats.Bytes)
			}
		}
	}
}

func archiveOf(t testing.TB, headers ...tar.Header) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range headers {
		must.NoError(t, w.WriteHeader(&h))
	}
	must.NoError(t, w.Close())
	return archive.Bytes()
}

func FuzzUnpackStaysInItsTarget(f *testing.F) {
	up := tar.Header{Name: "up", Typeflag: tar.TypeSymlink, Linkname: "../beside"}
	f.Add(archiveOf(f, tar.Header{Name: "../beside/file"}))
	f.Add(archiveOf(f, up, tar.Header{Name: "up/file"}))
	f.Add(archiveOf(f, up, tar.Header{Name: "up/new/file"}))
	f.Add(archiveOf(f, up, tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: "up/file"}))
	f.Add(archiveOf(f, tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: "../beside/file"}))
	f.Add(archiveOf(f, tar.Header{Name: "l", Typeflag: tar.TypeSymlink, Linkname: "../beside/file"}, tar.Header{Name: "l"}))
	f.Fuzz(func(t *testing.T, archive []byte) {
		dir := t.TempDir()
		put(t, dir+"/beside/file", "untouched")
		before := inventory(t, dir+"/beside")
		_, err := Unpack(Dir{Path: dir}, "target", bytes.NewReader(archive))
		if after := inventory(t, dir+"/beside"); after != before || errs.Is(err, errs.Internal) {
			t.Errorf("%v, and beside the target is\n%s", err, after)
		}
	})
}

func TestReadsStayInTheTree(t *testing.T) {
	dir := t.TempDir()
	put(t, dir+"/outside", "x")
	put(t, dir+"/tree/other", "x")
	put(t, dir+"/tree/in/file", "x")
	must.NoError(t, errors.Join(os.Symlink(dir, dir+"/tree/in/absolute"), os.Symlink("../../outside", dir+"/tree/in/up")))
	must.NoError(t, syscall.Mkfifo(dir+"/tree/in/pipe", 0o600))
	tree := served(t, Dir{Path: dir + "/tree", Within: "in"})
	for _, name := range []string{"in/../../outside", "in/absolute/outside", "in/up", "in/up/", "other", "in/pipe", "in/pipe/x"} {
		if err := Read(tree, name, io.Discard); err == nil {
			t.Errorf("%s was read", name)
		}
	}
	must.NoError(t, Read(tree, "/in/file", io.Discard))
	if stats, err := Pack(tree, "in", io.Discard); err != nil || stats != (Stats{Files: 3, Bytes: 1, Special: 1}) {
		t.Errorf("got %+v, %v", stats, err)
	}
}

func TestAnIncompleteStreamIsRefused(t *testing.T) {
	whole := archiveOf(t, tar.Header{Name: "a"}, tar.Header{Name: "b"})
	for _, size := range []int{0, 100, 512, 1024} {
		_, err := Unpack(served(t, Dir{Path: t.TempDir()}), ".", bytes.NewReader(whole[:size]))
		if !errs.Is(err, errs.Invalid) {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
}

func TestListsKeepAnyName(t *testing.T) {
	want := Entry{Path: "\xff \n\"", Mode: fs.ModeSymlink, ModTime: time.Unix(-5, 7), UID: 1 << 30, Link: `\`}
	var list bytes.Buffer
	must.NoError(t, want.Encode(&list))
	var got Entry
	must.NoError(t, readEntries(&list, func(e Entry) error { got = e; return nil }))
	if got != want {
		t.Errorf("got %+v", got)
	}
}
