package btrfs_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/internal/sendstream"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// These are the largest values in a new store. The name of the attribute counts too.
const (
	attributeName    = "user.a"
	largestAttribute = 3940 - len(attributeName)
	longestTarget    = 3949
)

func releasedStore(t *testing.T) *btrfs.Store {
	if os.Getpagesize() != 4*kib {
		t.Skip("only machines with pages of 4 KiB have stores of two kinds")
	}
	cfg := btrfstest.New(t)
	btrfstest.FormatAsReleased(t, cfg)
	return open(t, cfg)
}

func (p *pair) setAttribute(name string, size int) error {
	return unix.Setxattr(p.path(name), attributeName, bytes.Repeat([]byte("v"), size), 0)
}

func (p *pair) link(name string, size int) error {
	return os.Symlink(strings.Repeat("t", size), p.path(name))
}

func TestTheLargestValuesOfANewStoreArrive(t *testing.T) {
	t.Parallel()
	p := pairOf(t, open(t, btrfstest.New(t)), releasedStore(t), "v")
	p.write("file", nil)
	if p.setAttribute("file", largestAttribute+1) == nil || p.link("link", longestTarget+1) == nil {
		t.Fatal("a new store takes larger values than the documents say")
	}
	must.NoError(t, p.setAttribute("file", largestAttribute))
	must.NoError(t, p.link("link", longestTarget))
	p.round()
}

func TestLargeAttributesGrowInANewStore(t *testing.T) {
	t.Parallel()
	fresh := open(t, btrfstest.New(t))
	fresh.UseOnlyProgram()
	p := pairOf(t, releasedStore(t), fresh, "v")
	applied := pairOf(t, fresh, fresh, "applied").path("")
	for i := range 20 {
		p.write(fmt.Sprint(i), noise(100))
	}
	must.NoError(t, p.link("link", longestTarget))
	for _, size := range []int{1500, 1900, 2100, 3000, largestAttribute} {
		for i := range 20 {
			must.NoError(t, p.setAttribute(fmt.Sprint(i), size))
		}
		parent := p.last
		p.round()
		must.NoError(t, sendstream.Apply(applied, bytes.NewReader(p.stream(parent)), sendstream.Options{TempDir: t.TempDir()}))
		wantSame(t, p.path(""), applied)
	}
}

func TestAValueThatIsTooLargeForTheCopyIsNamed(t *testing.T) {
	t.Parallel()
	writer, released, fresh := releasedStore(t), releasedStore(t), open(t, btrfstest.New(t))
	for name, test := range map[string]struct {
		change func(*pair) error
		want   string
	}{
		"attribute": {
			func(p *pair) error { return p.setAttribute("dir/file", largestAttribute+1) },
			`the extended attribute "user.a" of "dir/file" has 3941 bytes, but this store takes at most 3940`,
		},
		"top": {func(p *pair) error { return p.setAttribute("", largestAttribute+1) }, `"user.a" of "." has`},
		"link": {
			func(p *pair) error { return p.link("dir/link", longestTarget+1) },
			`the link target of "dir/link" has 3950 bytes, but this store takes at most 3949`,
		},
	} {
		p := pairOf(t, writer, released, name)
		// The file is older than its directory, so a stream with all files has it in a temporary place at first.
		p.shell("touch file; mkdir dir; mv file dir")
		refusing := fresh.Volume(name)
		p.round()
		first := p.last
		must.NoError(t, refusing.Receive(t.Context(), first, bytes.NewReader(p.stream(""))))

		must.NoError(t, test.change(p))
		p.send()
		for _, parent := range []string{first, ""} {
			err := refusing.Receive(t.Context(), p.last, bytes.NewReader(p.stream(parent)))
			if !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("the error is %v, want %s", err, test.want)
			}
			wantSnapshots(t, refusing, first)
		}
		wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
	}
}
