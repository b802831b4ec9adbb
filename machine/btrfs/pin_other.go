//go:build !linux

package btrfs

import (
	"context"
	"io/fs"
	"os"
	"syscall"
)

// Open fails before anything here is used.

const errBadMetadata = syscall.EIO

func attributesOf(fs.FileInfo) fileAttributes                      { return fileAttributes{} }
func dropCache(_ *os.File, _, _ uint64)                            {}
func exchange(_, _ string) error                                   { return Supported() }
func countErrors(*os.File) (uint64, error)                         { return 0, Supported() }
func findChunk(*os.File, Position) (Position, bool, error)         { return Position{}, false, Supported() }
func scrubChunk(context.Context, *os.File, Position) (bool, error) { return false, Supported() }
