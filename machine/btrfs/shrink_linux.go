package btrfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"waypoint/internal/amount"
	"waypoint/internal/clock"
	"waypoint/internal/task"
)

const (
	// largestChunk is the most that btrfs assigns at a time. An image cannot grow during a step of shrinking, so a step
	// moves about one chunk.
	largestChunk = gib
	// shrinkPause is how many times as long as a step the pause after it is.
	shrinkPause = 3
)

// shrink packs the store's data, and cuts off the end of the image. Apps and rounds go on meanwhile.
func (s *Store) shrink(ctx context.Context) error {
	var packError error
	if canRelocate() {
		packError = s.pack(ctx)
	}
	return errors.Join(packError, s.inSteps(ctx, s.cutEnd))
}

// canRelocate reports whether chunks may move during a send. Old kernels fail one of the two, or send wrong data.
func canRelocate() bool {
	var system unix.Utsname
	return unix.Uname(&system) == nil && isAtLeast(unix.ByteSliceToString(system.Release[:]), 6, 1)
}

// inSteps repeats a step as long as it has more to do.
func (s *Store) inSteps(ctx context.Context, step func(context.Context) (hasMore bool, err error)) error {
	for {
		began := clock.Now()
		s.image.growing.Lock()
		hasMore, err := step(ctx)
		s.image.growing.Unlock()
		if err != nil || !hasMore {
			return err
		}
		if err := task.Sleep(ctx, shrinkPause*clock.Now().Sub(began)); err != nil {
			return err
		}
	}
}

// pack moves the data of sparsely used chunks into others, beginning at the end. By itself, btrfs frees only empty chunks.
func (s *Store) pack(ctx context.Context) error {
	offsets, err := chunkOffsets(s.top)
	if err != nil {
		return err
	}
	return s.inSteps(ctx, func(ctx context.Context) (hasMore bool, err error) {
		o, err := s.occupancy()
		isPacked := assignedBytes(s.top) < o.used+max(notableChange, o.used/4)
		if err != nil || isPacked {
			return false, err
		}
		filter := fmt.Sprintf("-dusage=70,devid=1,drange=%d..%d", offsets[0], offsets[0]+1)
		offsets = offsets[1:]
		return len(offsets) > 0, s.runProgram(ctx, "balance", "start", filter, s.cfg.Dir)
	})
}

// cutEnd makes the file system smaller, and then its file. If the power fails between the two, the file is larger than
// the file system, as after an interrupted growth.
func (s *Store) cutEnd(ctx context.Context) (hasMore bool, err error) {
	before, err := deviceOf(s.top)
	if err != nil {
		return false, err
	}
	smallest := wantedSize(0, before.assigned)
	if !canRelocate() {
		offsets, err := chunkOffsets(s.top)
		if err != nil {
			return false, err
		}
		smallest = max(smallest, offsets[0]+2*largestChunk) // Btrfs may be assigning another chunk right now.
	}
	if before.size < smallest+notableChange {
		return false, nil
	}
	size := max(smallest, before.size-largestChunk) / mib * mib
	if err := s.runProgram(ctx, "filesystem", "resize", strconv.FormatUint(size, 10), s.cfg.Dir); err != nil {
		return false, err
	}
	if err := s.image.truncate(s.top, size); err != nil {
		return false, err
	}
	s.cfg.Logger.Info("the volume storage has given room back to its disk", "size", amount.Bytes(size))
	return true, nil
}

// chunkOffsets returns where the chunks of an image begin, the last one first. Every file system has some.
func chunkOffsets(top *os.File) (offsets []uint64, err error) {
	var from Position
	for {
		chunk, exists, err := findChunk(top, from)
		if err != nil || !exists {
			slices.Reverse(offsets)
			return offsets, err
		}
		offsets = append(offsets, chunk.Offset)
		from.Offset = chunk.Offset + 1
	}
}

// truncate cuts the file to the size of its file system, once that size is on the disk. The caller holds growing.
func (m *image) truncate(top *os.File, size uint64) error {
	if _, err := commit(top); err != nil {
		return err
	}
	device, err := deviceOf(top)
	if err != nil {
		return err
	}
	if device.size != size || isReadOnly(top) {
		return fmt.Errorf("the file system in %s has not taken the size of %d bytes", m.cfg.File, size)
	}
	if err := m.file.Sync(); err != nil {
		return err
	}
	if err := m.file.Truncate(int64(size)); err != nil {
		return err
	}
	return m.resizeLoop()
}
