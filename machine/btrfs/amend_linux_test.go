package btrfs_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/test/must"
)

const defaultACL = "system.posix_acl_default"

// aclFor returns an ACL that lets a group read. After its version, each entry has its rights and kind, and an ID.
func aclFor(group int32) []byte {
	entries := []int32{2, 7<<16 | 0x1, -1, 5<<16 | 0x4, -1, 4<<16 | 0x8, group, 5<<16 | 0x10, -1, 0x20, -1}
	acl, _ := binary.Append(nil, binary.LittleEndian, entries)
	return acl
}

func TestNewFilesDoNotInheritTheTopDirectorysACL(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.write("secrets/first", nil)
	for i, change := range []func() error{
		func() error { return unix.Setxattr(p.path(""), defaultACL, aclFor(33), 0) },
		func() error { return nil },
		func() error { return unix.Setxattr(p.path(""), defaultACL, aclFor(44), 0) },
		func() error { return unix.Removexattr(p.path(""), defaultACL) },
	} {
		must.NoError(t, change())
		p.write(fmt.Sprint("secrets/", i, "/key"), nil)
		p.write(fmt.Sprint("public-", i, "/page"), nil)
		p.round()
	}
}

func TestAnotherOwnerKeepsSetuidAndSetgid(t *testing.T) {
	t.Parallel()
	eachWay(t, testAnotherOwner)
}

func testAnotherOwner(_ *testing.T, p *pair) {
	// The files are older than their directory, so the stream renames that after it has changed them.
	p.shell("touch user group cleared; chmod 4711 user cleared; chmod 2750 group; mkdir bin; mv user group cleared bin; ln -s bin/user link")
	p.round()
	p.shell("chown -h 12:34 . link bin/*; chmod 4711 bin/user; chmod 2750 bin/group; mv bin sbin")
	p.round()
	p.shell("chown 56 sbin/*; chmod 4711 sbin/user; chmod 2750 sbin/group; chmod 1777 sbin")
	p.round()
}

func TestStreamsWithoutClonesHaveTheSameFiles(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	random := rand.New(rand.NewPCG(11, 0))
	file := func() string { return fmt.Sprintf("%d/%d", random.IntN(3), random.IntN(3)) }
	for i := range 9 {
		p.write(fmt.Sprintf("%d/%d", i/3, i%3), noise(40*kib+i))
	}
	p.write("original", noise(mib))
	for range 10 {
		script := "rm -f twin; cp --reflink original twin"
		for range 6 {
			script += "; " + []string{
				fmt.Sprintf("cp --reflink %s new; mv new %s", file(), file()),
				fmt.Sprintf("cp --reflink %s new; cp --reflink new %s; rm new", file(), file()),
				fmt.Sprintf("mv 0 old; mv %d 0; mv old %[1]d", 1+random.IntN(2)),
				fmt.Sprintf("mkdir new; mv %d/* new; mv -T new %[1]d", random.IntN(3)),
				fmt.Sprintf("ln %s new; rm %s; mv new %[2]s", file(), file()),
				fmt.Sprintf("chown %d %s; chmod 4755 %[2]s", random.IntN(99), file()),
			}[random.IntN(6)]
		}
		p.shell(script)
		parent := p.snapshot()
		var stream bytes.Buffer
		must.NoError(t, p.writer.SendWithoutClones(t.Context(), p.last, parent, &stream))
		if usual := len(p.stream(parent)); stream.Len() < usual+mib/2 {
			t.Fatalf("the stream has %d bytes without clones, and %d with them", stream.Len(), usual)
		}
		must.NoError(t, p.copy.Receive(t.Context(), p.last, &stream))
		wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
	}
}

// writeLongPath makes a file below the directory "deep", whose path has a length.
func (p *pair) writeLongPath(length int) {
	root, err := os.OpenRoot(p.path(""))
	must.NoError(p.t, err)
	defer root.Close()
	path := "deep/" + strings.Repeat(strings.Repeat("d", 199)+"/", 19) + strings.Repeat("e", 99) + "/"
	path += strings.Repeat("f", length-len(path)-len(".jpg")) + ".jpg"
	must.NoError(p.t, root.MkdirAll(filepath.Dir(path), 0o755))
	must.NoError(p.t, root.WriteFile(path, []byte("data"), 0o644))
}

func TestAPathThatIsTooLongIsNamed(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.writeLongPath(4053)
	p.send()
	copied := p.last
	for _, length := range []int{4054, 4150} {
		p.shell("rm -r deep")
		p.writeLongPath(length)
		p.snapshot()
		for _, parent := range []string{"", copied} {
			err := p.writer.Send(t.Context(), p.last, parent, io.Discard)
			text := fmt.Sprint(err)
			if !errs.Is(err, errs.Conflict) || !strings.Contains(text, `"deep/ddd`) || !strings.Contains(text, `fff.jpg"`) {
				t.Errorf("a path of %d bytes has the error %v", length, err)
			}
		}
	}
	p.shell("find deep -type f -delete")
	parent := p.snapshot()
	if err := p.writer.Send(t.Context(), p.last, parent, io.Discard); !errs.Is(err, errs.Invalid) {
		t.Errorf("the deletion of the path does not ask for all files: %v", err)
	}
	must.NoError(t, p.copy.Receive(t.Context(), p.last, bytes.NewReader(p.stream(copied))))
}
