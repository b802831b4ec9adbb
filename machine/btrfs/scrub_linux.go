package btrfs

import (
	"context"
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
)

// These are from linux/btrfs.h and linux/btrfs_tree.h.
const (
	iocTreeSearch  = 0xd0009411
	iocScrub       = 0xc400941b
	iocScrubCancel = 0x0000941c
	iocGetDevStats = 0xc4089434

	deviceTree      = 4
	deviceExtentKey = 204
)

type statsArgs struct {
	device, count uint64
	_             uint64
	counters      [5]uint64
	_             [121]uint64
}

type searchKey struct {
	tree                           uint64
	minObject, maxObject           uint64
	minOffset, maxOffset           uint64
	minTransaction, maxTransaction uint64
	minType, maxType               uint32
	count                          uint32
	_                              [9]uint32
}

// searchArgs has the header of the first item that was found, after the key of the search.
type searchArgs struct {
	searchKey
	_, object, offset uint64
	_                 [496]uint64
}

type scrubArgs struct {
	device, start, end uint64
	_                  [12]uint64
	uncorrectable      uint64
	_                  [112]uint64
}

func countErrors(file *os.File) (sum uint64, err error) {
	var info fileSystemArgs
	if err := ioctl(file, "list the devices of", iocFSInfo, &info); err != nil {
		return 0, err
	}
	for id := uint64(1); id <= info.lastDevice; id++ {
		stats := statsArgs{device: id}
		stats.count = uint64(len(stats.counters))
		err := ioctl(file, "read the error counters of", iocGetDevStats, &stats)
		if err != nil && !errors.Is(err, unix.ENODEV) { // A removed device leaves a gap in the IDs.
			return 0, err
		}
		for _, counter := range stats.counters {
			sum += counter
		}
	}
	return sum, nil
}

// findChunk returns where the first chunk begins, from a position on. The device tree has one item for each chunk on
// each device, and its other items have the object ID 0.
func findChunk(file *os.File, from Position) (chunk Position, exists bool, err error) {
	args := searchArgs{searchKey: searchKey{
		tree: deviceTree, count: 1, maxTransaction: math.MaxUint64,
		minObject: max(from.Device, 1), minType: deviceExtentKey, minOffset: from.Offset,
		maxObject: math.MaxUint32, maxType: deviceExtentKey, maxOffset: math.MaxUint64,
	}}
	err = ioctl(file, "list the chunks of", iocTreeSearch, &args)
	return Position{Device: args.object, Offset: args.offset}, args.count > 0, err
}

func scrubChunk(ctx context.Context, file *os.File, chunk Position) (isDamaged bool, err error) {
	var canceler task.WaitGroup
	defer canceler.Wait()
	done := make(chan struct{})
	defer close(done)
	canceler.Go(func() {
		select {
		case <-ctx.Done():
			// This fails if the scrub has not begun yet, which then ends with its chunk.
			_ = ioctl[byte](file, "cancel the scrub of", iocScrubCancel, nil)
		case <-done:
		}
	})
	// The kernel scrubs all of each chunk that the range touches. Newer kernels give up after any signal.
	args := scrubArgs{device: chunk.Device, start: chunk.Offset, end: chunk.Offset + 1}
	err = withoutSignals(func() error { return ioctl(file, "scrub", iocScrub, &args) })
	return args.uncorrectable > 0, err
}
