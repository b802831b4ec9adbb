package btrfs

import (
	"encoding/binary"
	"math"
	"os"
	"syscall"
)

// These are from linux/btrfs_tree.h: the type of a key, and offsets in btrfs_inode_item.
const (
	inodeItemKey       = 1
	inodeGenerationAt  = 0
	inodeModeAt        = 52
	inodeCreatedTimeAt = 148
)

// eachBirth visits the inodes in a range of numbers that a subvolume has got since a transaction. The kernel skips the
// parts of the metadata that have not changed since then.
func eachBirth(path string, first, last, since uint64, visit func(number uint64, b birth)) error {
	key := searchKey{minObject: first, maxObject: last, maxType: inodeItemKey, maxOffset: math.MaxUint64, minTransaction: since}
	return inDir(path, func(dir *os.File) error {
		return eachItem(dir, key, func(number uint64, kind uint32, _ uint64, item []byte) error {
			if kind != inodeItemKey {
				return nil
			}
			b := birth{
				transaction: binary.LittleEndian.Uint64(item[inodeGenerationAt:]),
				fileType:    binary.LittleEndian.Uint32(item[inodeModeAt:]) & syscall.S_IFMT,
				time:        [12]byte(item[inodeCreatedTimeAt:]),
			}
			if b.transaction >= since {
				visit(number, b)
			}
			return nil
		})
	})
}
