package btrfs

import (
	"context"
	"errors"
	"io/fs"
	"slices"
)

// Held is the data that a snapshot keeps from being freed, in bytes on the disk. Metadata is not counted, and neither
// are the tiny files that btrfs stores in it.
type Held struct {
	Total uint64
	// Exclusive is the part that no other measured snapshot has.
	Exclusive uint64
	// Last is the part that no later one has. It is freed if the snapshots are deleted in their order.
	Last uint64
}

// extent is a run of data on the disk. Btrfs frees it when no file has any part of it.
type extent struct{ address, size uint64 }

// MeasureSnapshots returns for each snapshot the data that none of the subvolumes that stay has. All arguments are paths
// of subvolumes in one store. Of those that stay, the first has the present files, and the others may be missing.
//
// It reads all metadata of these subvolumes, but no data. Quota groups would know the answer, but slow down each round.
func MeasureSnapshots(ctx context.Context, snapshots []string, staying ...string) ([]Held, error) {
	inUse, err := addressesIn(ctx, staying)
	if err != nil {
		return nil, err
	}
	type owners struct {
		last     int32 // the index of the last snapshot with the extent
		isShared bool
	}
	found := map[uint64]owners{} // by address
	held := make([]Held, len(snapshots))
	for i, path := range snapshots {
		err := eachExtent(ctx, path, func(e extent) {
			_, isInUse := slices.BinarySearch(inUse, e.address)
			earlier, isKnown := found[e.address]
			if isInUse || (isKnown && int(earlier.last) == i) {
				return
			}
			found[e.address] = owners{last: int32(i), isShared: isKnown}
			held[i].Total += e.size
			held[i].Last += e.size
			if !isKnown {
				held[i].Exclusive += e.size
				return
			}
			held[earlier.last].Last -= e.size
			if !earlier.isShared {
				held[earlier.last].Exclusive -= e.size
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return held, nil
}

// addressesIn returns the sorted addresses of the extents of subvolumes, of which all but the first may be missing.
func addressesIn(ctx context.Context, paths []string) (addresses []uint64, err error) {
	for i, path := range paths {
		sorted := len(addresses)
		err := eachExtent(ctx, path, func(e extent) {
			if _, isKnown := slices.BinarySearch(addresses[:sorted], e.address); !isKnown {
				addresses = append(addresses, e.address)
			}
		})
		if err != nil && (i == 0 || !errors.Is(err, fs.ErrNotExist)) {
			return nil, err
		}
		slices.Sort(addresses)
		addresses = slices.Compact(addresses)
	}
	return addresses, nil
}
