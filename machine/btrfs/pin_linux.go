package btrfs

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func attributesOf(info fs.FileInfo) fileAttributes {
	stat := info.Sys().(*syscall.Stat_t)
	return fileAttributes{owner: stat.Uid, group: stat.Gid, device: stat.Rdev, changedAt: stat.Ctim.Nano()}
}

// dropCache takes a part of a file out of the page cache. It is only advice, so it cannot fail.
func dropCache(file *os.File, offset, size uint64) {
	_ = unix.Fadvise(int(file.Fd()), int64(offset), int64(size), unix.FADV_DONTNEED)
}

// exchange swaps two names at once.
func exchange(a, b string) error {
	return os.NewSyscallError("renameat2", unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE))
}

// errBadMetadata is what btrfs answers if its own records are inconsistent.
const errBadMetadata = unix.EUCLEAN
