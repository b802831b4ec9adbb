package btrfs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// flushOption makes each commit write the data of files first. Without it, a snapshot can have the rename of a file
// that was saved while the snapshot was taken, but not the file's data.
const flushOption = "flushoncommit"

// flushOnCommit adds flushOption to the mounted file system that has a store, and leaves all other options as they are.
func flushOnCommit(cfg Config) error {
	has, err := hasOption(cfg.Dir, flushOption)
	if has || err != nil {
		return err
	}
	top, err := mountPointOf(cfg.Dir)
	if err != nil {
		return err
	}
	// A remount through mount(2) would also reset the flags of the mount, such as nodev.
	fd, err := unix.Fspick(unix.AT_FDCWD, top, unix.FSPICK_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("fspick", err)
	}
	defer unix.Close(fd)
	if err := unix.FsconfigSetFlag(fd, flushOption); err != nil {
		return os.NewSyscallError("fsconfig", err)
	}
	if err := unix.FsconfigReconfigure(fd); err != nil {
		return os.NewSyscallError("fsconfig", err)
	}
	cfg.Logger.Info("added a mount option to the volume storage's file system", "option", flushOption, "mount", top)
	return nil
}

// hasOption reports whether the file system that has a directory is mounted with an option.
func hasOption(dir, option string) (bool, error) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID, &stat); err != nil {
		return false, os.NewSyscallError("statx", err)
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		if strings.HasPrefix(line, fmt.Sprint(stat.Mnt_id, " ")) {
			fields := strings.Fields(line)
			return slices.Contains(strings.Split(fields[len(fields)-1], ","), option), nil
		}
	}
	return false, err
}

func mountPointOf(dir string) (string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	for {
		isTop, err := isMountPoint(dir)
		if isTop || err != nil || dir == filepath.Dir(dir) {
			return dir, err
		}
		dir = filepath.Dir(dir)
	}
}

func unmount(dir string) error { return unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) }
