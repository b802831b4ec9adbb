package docker

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// limitFileSize sets the soft RLIMIT_FSIZE of a process, which may have ended.
func limitFileSize(pid int, bytes uint64) error {
	var owner unix.Stat_t
	err := unix.Stat("/proc/"+strconv.Itoa(pid), &owner)
	if err == nil {
		err = withRealIDs(int(owner.Uid), int(owner.Gid), func() error {
			var limit unix.Rlimit
			if err := unix.Prlimit(pid, unix.RLIMIT_FSIZE, nil, &limit); err != nil {
				return err
			}
			limit.Cur = min(bytes, limit.Max)
			return unix.Prlimit(pid, unix.RLIMIT_FSIZE, &limit, nil)
		})
	}
	if err == nil || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return fmt.Errorf("limit the files of process %d: %w", pid, err)
}

// withRealIDs makes a call on a thread that has another real user and group. With those of its target, prlimit(2)
// does not need CAP_SYS_RESOURCE, which the machine service lacks.
func withRealIDs(uid, gid int, call func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	ownUID, ownGID := os.Getuid(), os.Getgid()
	err := setRealIDs(uid, gid)
	if err == nil {
		err = call()
	}
	return errors.Join(err, setRealIDs(ownUID, ownGID))
}

// setRealIDs changes only the calling thread, unlike the functions of package unix.
func setRealIDs(uid, gid int) error {
	const unchanged = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESGID, uintptr(gid), unchanged, unchanged); errno != 0 {
		return os.NewSyscallError("setresgid", errno)
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(uid), unchanged, unchanged); errno != 0 {
		return os.NewSyscallError("setresuid", errno)
	}
	return nil
}
