package sendstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/internal/need"
	"waypoint/test/must"
)

// These begin the UUIDs of the snapshot and its parent.
const own, parent = "own", "parent"

func at(kind uint16, path string) Command { return Command{Kind: kind}.With(AttrPath, []byte(path)) }

func number(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func rename(from, to string) Command { return at(CmdRename, from).With(AttrPathTo, []byte(to)) }

func clone(to string, offset uint64, snapshot, source string, from, size uint64) Command {
	return at(CmdClone, to).With(AttrOffset, number(offset)).With(AttrCloneUUID, []byte(snapshot)).
		With(AttrClonePath, []byte(source)).With(AttrCloneOffset, number(from)).With(AttrCloneSize, number(size))
}

func streamOf(commands ...Command) []byte {
	first := at(CmdSnapshot, "s").With(AttrUUID, []byte(own)).With(AttrCloneUUID, []byte(parent))
	return Encode(slices.Concat([]Command{first}, commands, []Command{{Kind: CmdEnd}})...)
}

func dirWith(t *testing.T, name, content string) string {
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	return dir
}

func wantFile(t *testing.T, dir, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
		t.Errorf("%s has %q, %v, want %q", name, got, err, want)
	}
}

func TestClonesHaveTheBytesOfTheirSnapshot(t *testing.T) {
	dir, temp := dirWith(t, "a", "old bytes"), t.TempDir()
	must.NoError(t, Apply(dir, bytes.NewReader(streamOf(
		WriteCommand("a", 0, []byte("new")),
		rename("a", "b"),
		at(CmdMakeFile, "a"),
		clone("a", 0, parent, "a", 0, 4),
		clone("a", 4, own, "b", 0, 4),
		clone("a", 8, parent, "a", 4, 5),
	)), Options{TempDir: temp}))
	wantFile(t, dir, "a", "old new bytes")
	wantFile(t, dir, "b", "new bytes")
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestABadStreamChangesNothing(t *testing.T) {
	change := WriteCommand("a", 0, []byte("new"))
	whole := streamOf(change)
	for name, stream := range map[string][]byte{
		"cut off":           whole[:len(whole)-1],
		"two streams":       slices.Concat(whole, whole),
		"two snapshots":     streamOf(change, at(CmdSubvolume, "s").With(AttrUUID, []byte(own))),
		"a path with dots":  streamOf(change, rename("a", "b/../../c")),
		"an absolute link":  streamOf(change, at(CmdLink, "b").With(AttrPathLink, []byte("/a"))),
		"a third snapshot":  streamOf(change, clone("a", 0, "third", "a", 0, 1)),
		"a missing size":    streamOf(change, at(CmdTruncate, "a")),
		"an outline":        streamOf(change, at(CmdUpdateExtent, "a")),
		"a negative offset": streamOf(change, WriteCommand("a", 1<<63, []byte("b"))),
	} {
		dir := dirWith(t, "a", "old")
		err := Apply(dir, bytes.NewReader(stream), Options{TempDir: t.TempDir()})
		if !errs.Is(err, errs.Invalid) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: Apply returned %v", name, err)
		}
		wantFile(t, dir, "a", "old")
	}
}

func TestOnlySocketsMayBeMissing(t *testing.T) {
	for _, c := range []struct {
		command   Command
		isSkipped bool
	}{
		{at(CmdUnlink, "socket"), true},
		{rename("socket", "b"), true},
		{at(CmdLink, "b").With(AttrPathLink, []byte("socket")), true},
		{at(CmdChmod, "socket").With(AttrMode, number(0o600)), true},
		{at(CmdRemoveXattr, "socket").With(AttrXattrName, []byte("trusted.a")), true},
		{at(CmdUnlink, "dir/socket"), false},
		{rename("a", "dir/a"), false},
		{at(CmdRemoveDir, "dir"), false},
		{WriteCommand("b", 0, []byte("b")), false},
	} {
		for _, mayLack := range []bool{false, true} {
			err := Apply(dirWith(t, "a", ""), bytes.NewReader(streamOf(c.command)), Options{MayLackSockets: mayLack})
			if (err == nil) != (mayLack && c.isSkipped) {
				t.Errorf("command %d for %s, with MayLackSockets %v: %v", c.command.Kind, c.command.Text(AttrPath), mayLack, err)
			}
		}
	}
}

func TestZerosStandInForHoles(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	must.NoError(t, unix.Mount("ramfs", dir, "ramfs", 0, "")) // This file system has no holes.
	t.Cleanup(func() { must.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	stream := streamOf(at(CmdMakeFile, "a"), WriteCommand("a", 0, []byte("abcdef")), HoleCommand("a", 1, 2), HoleCommand("a", 5, 1<<40))
	must.NoError(t, Apply(dir, bytes.NewReader(stream), Options{}))
	wantFile(t, dir, "a", "a\x00\x00de\x00")
}

// FuzzApply makes a command from each three bytes: its kind and two paths. The directory has links to its neighbor.
func FuzzApply(f *testing.F) {
	const paths = 12
	for kind := range byte(CmdFallocate + 1) {
		for path := range byte(7) {
			f.Add([]byte{kind, path, 7, CmdWrite, path, 0})
			f.Add([]byte{kind, 7, path, CmdWrite, 7, 0})
		}
		f.Add([]byte{CmdLink, 8, 0, kind, 8, 2})
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		outside := dirWith(t, "secret", "secret")
		dir := dirWith(t, "file", "public")
		relative := "../" + filepath.Base(outside)
		must.NoError(t, errors.Join(os.Symlink(outside+"/secret", dir+"/direct"), os.Symlink(outside, dir+"/absolute"), os.Symlink(relative, dir+"/relative")))
		names := [paths]string{
			"direct", "absolute", "absolute/secret", "relative/new", relative + "/secret", outside + "/secret", "..",
			"file", "new", "new/secret", "", relative,
		}
		var commands []Command
		for ; len(data) >= 3; data = data[3:] {
			other := []byte(names[data[2]%paths])
			commands = append(commands, clone(names[data[1]%paths], 0, []string{own, parent}[data[2]/paths%2], string(other), 0, 6).
				With(AttrPathTo, other).With(AttrPathLink, other).With(AttrData, []byte("lost")).With(AttrSize, number(3)).
				With(AttrMode, number(unix.S_IFIFO|0o777)).With(AttrDevice, number(0)).With(AttrOwner, number(7)).With(AttrGroup, number(7)).
				With(AttrAccessTime, make([]byte, 12)).With(AttrModifyTime, make([]byte, 12)).With(AttrFallocateMode, number(punchHole)).
				With(AttrXattrName, []byte("user.a")).With(AttrXattrData, []byte("b")))
			commands[len(commands)-1].Kind = uint16(data[0] % (CmdFallocate + 1))
		}
		before := describe(t, outside)
		err := Apply(dir, bytes.NewReader(streamOf(commands...)), Options{TempDir: t.TempDir()})
		if after := describe(t, outside); after != before {
			t.Fatalf("Apply returned %v, and has changed\n%s\nto\n%s", err, before, after)
		}
		if strings.Contains(describe(t, dir), `"secret"`) {
			t.Fatalf("Apply returned %v, and has read a file outside", err)
		}
	})
}

func describe(t *testing.T, dir string) (text string) {
	must.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var stat unix.Stat_t
		var data []byte
		err = errors.Join(err, unix.Lstat(path, &stat))
		if err == nil && entry.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		xattrs, _ := unix.Llistxattr(path, nil)
		text += fmt.Sprintf("%s %o %d %d %v %d %q\n", path, stat.Mode, stat.Uid, stat.Nlink, stat.Mtim, xattrs, data)
		return err
	}))
	return text
}
