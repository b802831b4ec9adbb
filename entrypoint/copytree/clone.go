package copytree

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// keepFree is how many bytes of the disk Clone leaves to the apps of the source, but at most a tenth of the disk.
const keepFree = 1 << 30

// Clone is like Copy for a source that apps are using. As in a backup, each file is as it was when it was read, and a
// file that is deleted meanwhile may be missing. Where the file system can do that, the copies share their blocks with
// the originals. Clone fails before the disk is full, and returns when the copy is durable.
func Clone(from, to string) error {
	if err := copyTree(from, to, true); err != nil {
		return err
	}
	dir, err := os.Open(to)
	if err != nil {
		return err
	}
	defer dir.Close()
	return pathError("sync", to, syncFileSystem(dir))
}

// checkRoom returns an error if the disk of a file is nearly full.
func checkRoom(file *os.File) error {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
		return pathError("statfs", file.Name(), err)
	}
	block := uint64(disk.Bsize)
	if disk.Bavail*block < min(keepFree, disk.Blocks*block/10) {
		return errors.New("the disk is nearly full")
	}
	return nil
}
