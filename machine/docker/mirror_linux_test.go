package docker

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/need"
	"waypoint/test/must"
)

func shellIn(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
	return string(output)
}

func TestAMirrorEqualsItsSource(t *testing.T) {
	t.Parallel()
	need.Root(t)
	source, target := t.TempDir(), t.TempDir()
	begun := time.Now()
	wantEqual := func() {
		t.Helper()
		must.NoError(t, mirror(t.Context(), source, target, begun))
		const describe = `find . -printf '%p %y %m %U:%G %l\n' | sort
			find . -type f -printf '%p %n %T@\n' -exec cksum {} \; | sort`
		if got, want := shellIn(t, target, describe), shellIn(t, source, describe); got != want {
			t.Fatalf("the mirror has\n%s\nbut the source has\n%s", got, want)
		}
	}
	shellIn(t, source, `chown 33:34 .; chmod 2750 .; mkdir -p dir/below; echo a >dir/below/file; chown 999:998 dir/below/file
		echo b >linked; ln linked twin; ln -s /etc/passwd absolute; ln -s ../../up dir/relative; mkfifo pipe
		echo c >old; touch -d 2001-01-01 old; chmod 4755 old; truncate -s 16M sparse; echo 1234 >mapped`)
	must.NoError(t, unix.Setxattr(filepath.Join(source, "old"), "user.note", []byte("kept"), 0))
	wantEqual()
	var before, after, sparse unix.Stat_t
	must.NoError(t, unix.Stat(filepath.Join(target, "old"), &before))
	must.NoError(t, unix.Stat(filepath.Join(target, "sparse"), &sparse))
	if sparse.Blocks > 1024 {
		t.Errorf("a file without data takes %d blocks", sparse.Blocks)
	}
	if size, err := unix.Getxattr(filepath.Join(target, "old"), "user.note", nil); size != len("kept") {
		t.Errorf("the extended attribute has %d bytes: %v", size, err)
	}

	// The file "mapped" changes as it can through mmap, with the same size and time.
	shellIn(t, source, `rm -r dir twin; echo d >dir; echo e >twin
		touch -r mapped time; echo 5678 >mapped; touch -r time mapped`)
	wantEqual()
	must.NoError(t, unix.Stat(filepath.Join(target, "old"), &after))
	if after.Ino != before.Ino {
		t.Error("a file that has not changed was copied again")
	}

	if mirror(t.Context(), filepath.Join(source, "missing"), target, begun) == nil {
		t.Error("a missing source was copied")
	}
}
