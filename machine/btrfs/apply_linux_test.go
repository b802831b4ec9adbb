package btrfs_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/internal/sendstream"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

// The tests of package sendstream have no store, so this one gives it the streams of the kernel.
func TestRandomStreamsApplyToAnyFileSystem(t *testing.T) {
	t.Parallel()
	applyRandomStreams(t, 1, 15)
}

func applyRandomStreams(t *testing.T, seed uint64, rounds int) {
	p := newPair(t)
	must.NoError(t, p.copy.MakeLive(1, ""))
	// Each directory has a neighbor on its file system, for what is saved aside.
	dirs := append(otherFileSystems(t), p.copy.LivePath(1))
	random := rand.New(rand.NewPCG(seed, 0))
	var clones int
	for range rounds {
		for range 100 {
			changeAnything(p, random)
		}
		stream := p.stream(p.snapshot())
		clones += len(btrfs.ClonedFiles(stream))
		want := timedFilesIn(t, p.writer.SnapshotPath(p.last))
		for _, dir := range dirs {
			must.NoError(t, sendstream.Apply(dir, bytes.NewReader(stream), sendstream.Options{TempDir: filepath.Dir(dir)}))
			got := timedFilesIn(t, dir)
			for name := range want {
				if got[name] != want[name] || len(got) != len(want) {
					t.Fatalf("seed %d, %s: %s%s is %q, one of %d files; want %q, one of %d",
						seed, p.last, dir, name, got[name], len(got), want[name], len(want))
				}
			}
		}
	}
	if clones == 0 {
		t.Errorf("seed %d: no stream has a clone", seed)
	}
}

// otherFileSystems returns an empty directory on each other file system that this machine can make.
func otherFileSystems(t *testing.T) (dirs []string) {
	for _, script := range []string{
		"truncate -s 64M image; mkfs.ext4 -q -b 4096 -I 256 image; mount -o loop image mounted",
		"truncate -s 300M image; mkfs.xfs -q image; mount -o loop image mounted",
		"mkdir lower upper work; mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay mounted",
	} {
		mount := exec.Command("sh", "-ec", "mkdir mounted; "+script+"; mkdir mounted/files")
		mount.Dir = t.TempDir()
		if output, err := mount.CombinedOutput(); err != nil {
			t.Logf("leaving out %q: %s", script, output)
			continue
		}
		t.Cleanup(func() { command(t, "umount", "--lazy", mount.Dir+"/mounted") })
		dirs = append(dirs, mount.Dir+"/mounted/files")
	}
	return dirs
}

// timedFilesIn is like filesIn, but also has the times of directories, links and special files.
func timedFilesIn(t *testing.T, dir string) map[string]string {
	files := filesIn(t, dir)
	secondACL := regexp.MustCompile(`trusted\.SGI_ACL_\S+ `) // XFS also shows each ACL in its own format.
	for name := range files {
		var stat unix.Stat_t
		must.NoError(t, unix.Lstat(dir+name, &stat))
		files[name] = secondACL.ReplaceAllString(files[name], "") + fmt.Sprint(stat.Mtim.Nano())
	}
	return files
}

// changeAnything tries one random change. Many fail, because a name is missing or of the wrong kind.
func changeAnything(p *pair, random *rand.Rand) {
	place := func() string {
		path := ""
		for range 1 + random.IntN(2) {
			path += "/" + string("abcde"[random.IntN(5)])
		}
		return p.path(path)
	}
	blocks := func() int64 { return random.Int64N(8) * 4 * kib }
	withFile := func(use func(fd int)) {
		fd, err := unix.Open(place(), unix.O_RDWR|unix.O_CREAT|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o644)
		if err == nil {
			use(fd)
			must.NoError(p.t, unix.Close(fd))
		}
	}
	special := []uint32{unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR}[random.IntN(3)]
	xattr := []string{"user.a", "trusted.b"}[random.IntN(2)]
	switch random.IntN(30) {
	case 0, 1:
		_ = os.Mkdir(place(), 0o755)
	case 2, 3:
		_ = unix.Renameat2(unix.AT_FDCWD, place(), unix.AT_FDCWD, place(), uint(random.IntN(2)*unix.RENAME_EXCHANGE))
	case 4:
		_ = os.Link(place(), place())
	case 5, 6:
		_ = os.Remove(place())
	case 7:
		_ = os.Symlink("nowhere", place())
	case 8:
		_ = unix.Mknod(place(), special|0o640, int(unix.Mkdev(1, 3))) // The device is /dev/null.
	case 9:
		_ = os.Lchown(place(), random.IntN(3), random.IntN(3))
	case 10:
		_ = unix.Chmod(place(), random.Uint32N(0o10000))
	case 11:
		_ = unix.Lsetxattr(place(), xattr, noise(random.IntN(20)), 0)
	case 12:
		_ = unix.Lremovexattr(place(), xattr)
	case 13:
		_ = unix.Lsetxattr(filepath.Dir(place()), defaultACL, aclFor(random.Int32N(50)), 0)
	case 14:
		withFile(func(fd int) { _ = unix.Ftruncate(fd, random.Int64N(60*kib)) })
	case 15:
		withFile(func(fd int) { _ = unix.Fallocate(fd, []uint32{0, 1, 3}[random.IntN(3)], blocks(), 1+blocks()) })
	case 16, 17, 18, 19, 20, 21, 22:
		withFile(func(source int) {
			args := &unix.FileCloneRange{Src_fd: int64(source), Src_offset: uint64(blocks()), Src_length: uint64(blocks()), Dest_offset: uint64(blocks())}
			withFile(func(fd int) { _ = unix.IoctlFileCloneRange(fd, args) })
		})
	default:
		withFile(func(fd int) { _, _ = unix.Pwrite(fd, noise(random.IntN(40*kib)), random.Int64N(20*kib)) })
	}
}
