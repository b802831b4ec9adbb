//go:build !linux

package filetree

import (
	"os"

	"golang.org/x/sys/unix"
)

func writeBehind(file *os.File) error { return file.Sync() }

// Sync asks all file systems to store what was written to them.
func (Dir) Sync() error { return unix.Sync() }
