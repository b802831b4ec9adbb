package btrfs

import (
	"encoding/binary"
	"os"
	"syscall"
)

// These are from linux/btrfs_tree.h: the type of a key, and offsets in btrfs_inode_item.
const (
	inodeItemKey      = 1
	inodeGenerationAt = 0
	inodeModeAt       = 52
	inodeDeviceAt     = 56
)

// eachBirth visits the inodes in a range of numbers that a subvolume has got since a transaction. The kernel skips the
// parts of the metadata that have not changed since then.
func eachBirth(path string, first, last, since uint64, visit func(number uint64, b birth)) error {
	key := searchKey{minObject: first, maxObject: last, maxType: extentDataKey, minTransaction: since}
	var current uint64 // the inode that b describes
	var b birth
	return inDir(path, func(dir *os.File) error {
		return eachItem(dir, key, func(number uint64, kind uint32, _ uint64, item []byte) error {
			switch {
			case kind == inodeItemKey:
				current = number
				b = birth{
					transaction: binary.LittleEndian.Uint64(item[inodeGenerationAt:]),
					fileType:    binary.LittleEndian.Uint32(item[inodeModeAt:]) & syscall.S_IFMT,
					device:      binary.LittleEndian.Uint64(item[inodeDeviceAt:]),
				}
			case kind == extentDataKey && number == current && b.fileType == syscall.S_IFLNK:
				b.target = string(item[extentAddressAt:]) // An inline extent has its data there.
			default:
				return nil
			}
			isComplete := b.fileType != syscall.S_IFLNK || b.target != ""
			if isComplete && b.transaction >= since {
				visit(number, b)
			}
			return nil
		})
	})
}
