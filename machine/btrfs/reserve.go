package btrfs

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Room says how much a store can still take, in bytes.
type Room struct {
	// Free includes what the image may still grow by, and excludes what waits in the page cache or in the log.
	Free uint64
	// Reserve is the last part of the store, which no single volume may use up.
	Reserve uint64
}

// IsShort reports whether only the reserve is left.
func (r Room) IsShort() bool { return r.Free < r.Reserve }

// Room measures the store. It is cheap. A store that cannot be measured has no reserve.
func (s *Store) Room() Room {
	usage := s.Usage()
	taken := usage.Used + s.pendingBytes() + s.log.Held().Room
	return Room{Free: usage.Limit - min(usage.Limit, taken), Reserve: reserveOf(usage.Limit)}
}

// reserveOf returns the reserve of a store that may reach a size. A small store needs a larger part, because a fast
// writer takes as much from it between two looks.
func reserveOf(limit uint64) uint64 { return max(min(limit/10, 10*gib), min(limit/3, gib)) }

// pendingBytes returns the room that btrfs has promised to data that is not on the disk yet. That can be gigabytes, and
// statfs counts them as free.
func (s *Store) pendingBytes() (pending uint64) {
	dir := filepath.Join(filepath.Dir(*s.watchdog.disks.Load()), "allocation", "data")
	for _, name := range []string{"bytes_may_use", "bytes_reserved"} {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // Without sysfs, the bytes count once they are written.
		n, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
		pending += n
	}
	return pending
}

// AwaitActivity returns when a program writes to the store, or after some time.
func (s *Store) AwaitActivity(ctx context.Context, limit time.Duration) error {
	watch, err := watchWrites(s.top)
	if err != nil {
		return err
	}
	defer watch.Close()
	defer context.AfterFunc(ctx, func() { _ = watch.Close() })()
	_, err = awaitEvent(watch, limit)
	return err
}
