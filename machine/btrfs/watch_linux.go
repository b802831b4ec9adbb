package btrfs

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// watchWrites returns a watch that has an event as soon as a program writes to the file system of a file, through any
// mount of it. Events slow down the writers and keep their files open, so close the watch after the first one.
func watchWrites(file *os.File) (*os.File, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY)
	if err != nil {
		return nil, os.NewSyscallError("fanotify_init", err)
	}
	watch := os.NewFile(uintptr(fd), "fanotify")
	err = unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, unix.FAN_MODIFY, int(file.Fd()), "")
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("fanotify_mark", err), watch.Close())
	}
	return watch, nil
}

// awaitEvent reports whether a watch gets an event within some time. It does not read the event, because that would
// open the app's file.
func awaitEvent(watch *os.File, limit time.Duration) (bool, error) {
	raw, err := watch.SyscallConn()
	if err != nil {
		return false, err
	}
	if err := watch.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return false, err
	}
	err = raw.Read(func(fd uintptr) bool {
		waiting, err := unix.IoctlGetUint32(int(fd), unix.TIOCINQ)
		return waiting > 0 || err != nil
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false, nil
	}
	return err == nil, err
}

// assignedBytes returns how much of a store btrfs has given to data or metadata, or 0 if it does not tell.
func assignedBytes(file *os.File) uint64 {
	device, _ := deviceOf(file) // An image that cannot be described cannot grow, which is reported.
	return device.assigned
}
