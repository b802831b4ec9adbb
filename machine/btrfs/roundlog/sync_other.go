//go:build !linux

package roundlog

import "os"

func syncData(file *os.File) error { return file.Sync() }
