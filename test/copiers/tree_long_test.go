//go:build faults && linux

package copiers

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/test/must"
)

const (
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
	// acl is "user::rwx,user:33:rwx,group::r-x,mask::rwx,other::---", as Linux encodes it.
	acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x07\x00\x21\x00\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	// bindService is "cap_net_bind_service=ep".
	bindService = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
)

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
}

// plant makes the awkward tree.
func plant(t *testing.T, dir string) {
	for _, name := range []string{"-rf", " a b ", "new\nline", `back\n*`, "caf\xe9", "日本", strings.Repeat("n", 255)} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o644))
	}
	must.NoError(t, os.MkdirAll(filepath.Join(dir, strings.Repeat("deep/", 60)), 0o755))
	shell(t, dir, `mkdir empty shared closed; mkfifo fifo; touch nothing
		for name in tagged program setuid shared/private closed/file; do echo $name >$name; done
		ln tagged shared/hard; ln -s /nowhere absolute; ln -s ../tagged shared/relative; ln -s shared to-dir
		truncate -s 4M sparse; echo middle >>sparse; truncate -s 8M sparse
		chown -h 3000000:70 . program setuid absolute shared
		chmod 6755 setuid; chmod 3775 shared; chmod 0 closed/file; chmod 500 closed
		touch -d '1969-07-20 20:17:40' nothing; touch -d '2100-01-01 00:00:00.123456789' setuid
		touch -d 2001-01-01 tagged program`)
	for _, a := range [][3]string{
		{".", "user.top", "1"}, {".", defaultACL, acl}, {"empty", "user.stale", "1"}, {"closed", "user.dir", "1"},
		{"tagged", "user.binary", "\x00\xff\n="}, {"tagged", "user.empty", ""}, {"tagged", "user.a=b%3D", "1"},
		{"tagged", accessACL, acl}, {"shared", accessACL, acl}, {"shared", defaultACL, acl},
		{"program", "security.capability", bindService}, {"sparse", "user.large", "1"},
	} {
		must.NoError(t, unix.Setxattr(filepath.Join(dir, a[0]), a[1], []byte(a[2]), 0))
	}
}

// change makes changes to the tree that sizes and times mostly do not show.
func change(t *testing.T, dir string) {
	shell(t, dir, "echo more >>shared/private; ln program second-name")
	must.NoError(t, unix.Removexattr(filepath.Join(dir, "."), "user.top"))
	must.NoError(t, unix.Removexattr(filepath.Join(dir, "empty"), "user.stale"))
	must.NoError(t, unix.Removexattr(filepath.Join(dir, "tagged"), "user.binary"))
	must.NoError(t, unix.Setxattr(filepath.Join(dir, "sparse"), "user.large", []byte("2"), 0))
}

// describe returns all that a copy must keep, by path.
func describe(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	must.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must.NoError(t, err)
		stat := info.Sys().(*syscall.Stat_t)
		link, _ := os.Readlink(path)
		text := fmt.Sprintf("%v %d:%d %q %q", info.Mode(), stat.Uid, stat.Gid, link, attributesOf(t, path))
		if info.Mode().IsRegular() {
			content, err := os.ReadFile(path)
			must.NoError(t, err)
			text += fmt.Sprintf(" %.4x %v links=%d small=%v",
				sha256.Sum256(content), info.ModTime(), stat.Nlink, stat.Blocks*512 < 6<<20)
		}
		all["."+strings.TrimPrefix(path, dir)] = text
		return nil
	}))
	return all
}

func attributesOf(t *testing.T, path string) (all []string) {
	buffer := make([]byte, 4096)
	size, err := unix.Llistxattr(path, buffer)
	must.NoError(t, err)
	for name := range strings.SplitSeq(string(buffer[:size]), "\x00") {
		if name != "" && name != "security.selinux" && !strings.HasPrefix(name, "btrfs.") {
			size, err := unix.Lgetxattr(path, name, buffer)
			must.NoError(t, err)
			all = append(all, name+":"+string(buffer[:size]))
		}
	}
	slices.Sort(all)
	return all
}
