package fileowner

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// createFilesAs sets the file system IDs of all threads, which decide who owns new files: see setfsuid(2). setfsuid
// also drops the capabilities that override file permissions, so createFilesAs restores these capabilities. The error
// is errors.ErrUnsupported in a program that is linked with cgo.
func createFilesAs(uid, gid int) error {
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	capabilities := new([2]unix.CapUserData)
	if err := unix.Capget(header, &capabilities[0]); err != nil {
		return err
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_SETFSGID, uintptr(gid), 0, 0); errno != 0 {
		return errno
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_SETFSUID, uintptr(uid), 0, 0); errno != 0 {
		return errno
	}
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET,
		uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(capabilities)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
