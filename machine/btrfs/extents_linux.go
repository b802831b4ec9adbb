package btrfs

import (
	"context"
	"encoding/binary"
	"math"
	"os"
)

// These are from linux/btrfs.h and linux/btrfs_tree.h.
const (
	iocTreeSearchV2 = 0xc0709411

	searchHeaderSize = 32
	extentDataKey    = 108
	inlineExtent     = 0
	regularExtent    = 1

	// These are offsets in btrfs_file_extent_item.
	extentTransactionAt = 0
	extentCompressionAt = 16
	extentTypeAt        = 20
	extentAddressAt     = 21
	extentSizeAt        = 29
	extentOffsetAt      = 37
	extentLengthAt      = 45
)

// itemsArgs gets the items that a search has found, each after a btrfs_ioctl_search_header.
type itemsArgs struct {
	searchKey
	capacity uint64
	items    [128 << 10]byte
}

// eachExtent visits the extents of all files in a subvolume. It can visit an extent several times.
func eachExtent(ctx context.Context, path string, visit func(extent)) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	key := searchKey{maxObject: math.MaxInt64, maxType: extentDataKey, maxOffset: math.MaxUint64}
	return eachItem(dir, key, func(_ uint64, kind uint32, _ uint64, item []byte) error {
		if kind == extentDataKey && item[extentTypeAt] != inlineExtent {
			// A hole has the address and the size 0.
			visit(extent{
				address: binary.LittleEndian.Uint64(item[extentAddressAt:]),
				size:    binary.LittleEndian.Uint64(item[extentSizeAt:]),
			})
		}
		return ctx.Err()
	})
}

// eachItem visits the items of all types between the first and the last key. The tree 0 is that of the file.
func eachItem(file *os.File, key searchKey, visit func(object uint64, kind uint32, offset uint64, item []byte) error) error {
	args := &itemsArgs{searchKey: key}
	args.maxTransaction = math.MaxUint64
	args.capacity = uint64(len(args.items))
	for {
		args.count = math.MaxUint32
		if err := ioctl(file, "search the metadata of", iocTreeSearchV2, args); err != nil || args.count == 0 {
			return err
		}
		rest := args.items[:]
		for range args.count {
			offset := binary.NativeEndian.Uint64(rest[16:])
			// The next search begins after the key of the last item.
			args.minObject = binary.NativeEndian.Uint64(rest[8:])
			args.minOffset = offset + 1
			args.minType = binary.NativeEndian.Uint32(rest[24:])
			end := searchHeaderSize + binary.NativeEndian.Uint32(rest[28:])
			if err := visit(args.minObject, args.minType, offset, rest[searchHeaderSize:end]); err != nil {
				return err
			}
			rest = rest[end:]
		}
	}
}
