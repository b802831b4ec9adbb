package btrfs

import "os"

// startCommit returns when the running transaction has begun to commit.
func startCommit(file *os.File) error { return ioctl(file, "commit", iocStartSync, new(uint64)) }
