//go:build linux && break_fsync

package raftstore

import "os"

// syncData does nothing. The build tag break_fsync exists to show that the fault tests detect a missing fsync.
func syncData(*os.File) error { return nil }
