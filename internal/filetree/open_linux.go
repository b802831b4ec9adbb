package filetree

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether any process, in any container, has a file open for writing or has a shared mapping of it
// that can write. Linux refuses a read lease in just these cases; see fcntl(2). The file must be open for reading
// only, and the caller must close it at once, which ends the lease. Without leases, the answer is false.
func hasWriter(file *os.File, owner Owner) bool {
	// Only a file's owner gets a lease without CAP_LEASE, which containers lack. The ID is that of this thread alone.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	previous, _ := unix.SetfsuidRetUid(owner.UID) // The call reports no failure.
	_, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	_ = unix.Setfsuid(previous)
	return errors.Is(err, unix.EAGAIN) && !isOnNetwork(file)
}

// isOnNetwork reports whether a file is on NFS or SMB. These also refuse a lease that their server has not granted.
func isOnNetwork(file *os.File) bool {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
		return false
	}
	kind := uint32(disk.Type)
	return kind == unix.NFS_SUPER_MAGIC || kind == unix.CIFS_SUPER_MAGIC || kind == unix.SMB2_SUPER_MAGIC
}
