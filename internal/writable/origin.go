package writable

import (
	"os"

	"golang.org/x/sys/unix"
)

// onlyDirectory keeps an open from waiting for a pipe that has taken a directory's place.
const onlyDirectory = unix.O_DIRECTORY | unix.O_NOFOLLOW

// isCopiedUp reports whether a directory of the upper layer is from a lower one. The kernel marks these, without root in the
// namespace "user": see ovl_set_origin in fs/overlayfs/copy_up.c.
func isCopiedUp(dir *os.File) bool {
	for _, name := range []string{"trusted.overlay.origin", "user.overlay.origin"} {
		if _, err := unix.Fgetxattr(int(dir.Fd()), name, nil); err == nil {
			return true
		}
	}
	return false
}
