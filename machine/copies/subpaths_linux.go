package copies

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// openWithoutLinks opens a file of any type below root. No part of the subpath may be a symbolic link.
func openWithoutLinks(root, subpath string) (*os.File, error) {
	top, err := os.Open(root)
	if err != nil {
		return nil, err
	}
	defer top.Close()
	fd, err := unix.Openat2(int(top.Fd()), subpath, &unix.OpenHow{
		Flags:   unix.O_PATH | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS,
	})
	if errors.Is(err, unix.ELOOP) {
		return nil, errors.New("its path has a symbolic link")
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), subpath), nil
}

// bindMount mounts the very file or directory that is open, whatever its path leads to by now.
func bindMount(dir *os.File, target string) error {
	return os.NewSyscallError("mount", unix.Mount(fmt.Sprint("/proc/self/fd/", dir.Fd()), target, "", unix.MS_BIND, ""))
}

func unmount(target string) error {
	return os.NewSyscallError("umount", unix.Unmount(target, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW))
}
