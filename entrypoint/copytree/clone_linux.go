package copytree

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// reflink gives an empty file the blocks of another one, and reports whether that was possible.
func reflink(source, target *os.File) bool {
	return unix.IoctlFileClone(int(target.Fd()), int(source.Fd())) == nil
}

func syncFileSystem(dir *os.File) error { return unix.Syncfs(int(dir.Fd())) }

// descriptorPath returns a path that leads to an open directory, whatever becomes of its name.
func descriptorPath(dir *os.File) string { return fmt.Sprint("/proc/self/fd/", dir.Fd()) }
