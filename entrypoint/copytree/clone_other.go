//go:build !linux

package copytree

import (
	"os"

	"golang.org/x/sys/unix"
)

func reflink(_, _ *os.File) bool { return false }

func syncFileSystem(*os.File) error { return unix.Sync() }

func descriptorPath(dir *os.File) string { return dir.Name() }
