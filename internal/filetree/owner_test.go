package filetree

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/errs"
	"waypoint/internal/need"
	"waypoint/test/must"
)

// plant makes a tree from words like "dir/=33,755". Each group has the number of its user.
func plant(t *testing.T, words string) string {
	need.Root(t)
	dir := t.TempDir()
	for word := range strings.FieldsSeq(words) {
		name, attributes, _ := strings.Cut(word, "=")
		var id int
		var mode uint32
		_, err := fmt.Sscanf(attributes, "%d,%o", &id, &mode)
		must.NoError(t, err)
		if strings.HasSuffix(name, "/") {
			must.NoError(t, os.MkdirAll(dir+"/"+name, 0o755))
		} else {
			put(t, dir+"/"+name, dir)
		}
		must.NoError(t, os.Chown(dir+"/"+name, id, id))
		must.NoError(t, syscall.Chmod(dir+"/"+name, mode))
	}
	return dir
}

// wantPlanted checks the files that the words of plant name.
func wantPlanted(t *testing.T, dir, words string) {
	t.Helper()
	for word := range strings.FieldsSeq(words) {
		name, want, _ := strings.Cut(word, "=")
		var stat syscall.Stat_t
		must.NoError(t, syscall.Lstat(filepath.Join(dir, name), &stat))
		if got := fmt.Sprintf("%d,%o", stat.Uid, stat.Mode&permissionBits); got != want || stat.Gid != stat.Uid {
			t.Errorf("%s has %s and the group %d, want %s", name, got, stat.Gid, want)
		}
	}
}

func TestUploadsLeaveAppsTheirFiles(t *testing.T) {
	const laptop = "./=501,700 db=501,644 d/=501,755 d/new=501,4755"
	const moved = "./=70,700 db=70,600 d/=33,755 d/new=0,4755"
	for _, c := range []struct{ name, source, target, want string }{
		{"the app's volume", laptop, "./=33,755", "./=33,755 db=33,644 d/=33,755 d/new=33,755"},
		{"two apps", laptop, "./=0,755 db=70,600 d/=33,755", "./=0,755 db=70,644 d/=33,755 d/new=33,755"},
		{"open to all", laptop, "./=0,1777 db=0,666 d/=0,1777", "./=0,1777 db=501,666 d/=501,1777"},
		{"below root", "d/=501,700 d/db=501,600", "./=0,755 d/=0,755 d/db=33,600", "d/=501,755 d/db=33,600"},
		{"a new volume", moved, "./=0,755", moved},
		{"a move that continues", moved, "./=70,700 d/=33,755", moved},
	} {
		for _, way := range []string{"copy", "stream", "replacement"} {
			t.Run(c.name+"/"+way, func(t *testing.T) {
				from, to := Dir{Path: plant(t, c.source)}, Dir{Path: plant(t, c.target)}
				if way == "replacement" {
					to = Dir{Path: plant(t, strings.Fields(c.target)[0]), Replaces: to.Path}
				}
				if way == "stream" {
					var stream bytes.Buffer
					_, err := from.Do(Request{Action: actionPack}, noInput(), &stream)
					must.NoError(t, err)
					_, err = Upload(served(t, to), "/", &stream)
					must.NoError(t, err)
				} else {
					_, err := Copy{From: from, To: served(t, to), Target: "/", Adopt: true}.Run()
					must.NoError(t, err)
				}
				wantPlanted(t, to.Path, c.want)
			})
		}
	}
}

func TestAnUploadReportsItsOwnersAndIsNotRepeated(t *testing.T) {
	from, to := Dir{Path: plant(t, "db=501,644 new=501,644")}, Dir{Path: plant(t, "./=0,1777 db=33,644")}
	c := Copy{From: from, To: served(t, to), Target: "/", Adopt: true}
	stats, err := c.Run()
	if err != nil || stats.Files != 2 || stats.Adopted != 1 || stats.NewOwner != "33:33" {
		t.Errorf("got %+v, %v", stats, err)
	}
	if stats, err := c.Run(); err != nil || stats != (Stats{Unchanged: 2}) {
		t.Errorf("the repetition: got %+v, %v", stats, err)
	}
	c.Adopt = false
	_, err = c.Run()
	must.NoError(t, err)
	wantPlanted(t, to.Path, "db=501,644")
}

func TestARepetitionWithAnOwnerCorrectsTheTopDirectory(t *testing.T) {
	from, to := Dir{Path: plant(t, "d/=501,755 d/a=501,644")}, Dir{Path: plant(t, "./=0,755")}
	for _, owner := range []*Owner{nil, {33, 33}} {
		_, err := Copy{From: from, To: to, Source: "d", Name: "d", Target: "/", Owner: owner}.Run()
		must.NoError(t, err)
	}
	wantPlanted(t, to.Path, "./=0,755 d/=33,755 d/a=33,644")
}

func TestOnlyDownloadsDropSetIDBits(t *testing.T) {
	const source, dropped = "d/=33,2775 d/sh=0,6755", "d/=33,2775 d/sh=0,755"
	dir := Dir{Path: plant(t, source)}
	for _, from := range []Tree{served(t, dir), served(t, olderTree{dir})} {
		for noSetID, want := range map[bool]string{false: source, true: dropped} {
			to := Dir{Path: t.TempDir()}
			_, err := Copy{From: from, To: to, Target: "/", NoSetID: noSetID}.Run()
			must.NoError(t, err)
			wantPlanted(t, to.Path, want)
		}
		var stream bytes.Buffer
		_, err := Pack(from, ".", &stream)
		must.NoError(t, err)
		to := Dir{Path: t.TempDir()}
		_, err = Unpack(to, ".", &stream)
		must.NoError(t, err)
		wantPlanted(t, to.Path, dropped)
	}
}

func TestPathsWithTooManyLevelsAreRefused(t *testing.T) {
	deep := strings.Repeat("a/", 199_999) + "a"
	for _, header := range []tar.Header{{Name: deep}, {Name: "link", Typeflag: tar.TypeLink, Linkname: deep}} {
		dir := t.TempDir()
		_, err := Unpack(Dir{Path: dir}, ".", bytes.NewReader(archiveOf(t, header)))
		if !errs.Is(err, errs.Invalid) || !strings.HasSuffix(err.Error(), "200000 levels, and the limit is 512") {
			t.Fatalf("got %.200v", err)
		}
		if len(err.Error()) > 200 || inventory(t, dir) != "" {
			t.Errorf("the error has %d bytes, and the files are\n%s", len(err.Error()), inventory(t, dir))
		}
	}
	if _, err := Pack(Dir{Path: t.TempDir()}, deep[:2*maxLevels], io.Discard); !errs.Is(err, errs.NotFound) {
		t.Errorf("a path at the limit: got %.200v", err)
	}
}
