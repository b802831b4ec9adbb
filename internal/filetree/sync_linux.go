package filetree

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeBehind waits for the writes that the last call has started, and starts those of the file's newer data.
func writeBehind(file *os.File) error {
	return unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
}

// Sync waits until the directory's file system has stored all that was written to it.
func (d Dir) Sync() error {
	dir, err := os.Open(d.Path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}
