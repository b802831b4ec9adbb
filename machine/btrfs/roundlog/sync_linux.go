package roundlog

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData makes a file's content durable, without waiting for its times.
func syncData(file *os.File) error {
	return os.NewSyscallError("fdatasync", unix.Fdatasync(int(file.Fd())))
}
