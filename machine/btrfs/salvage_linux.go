package btrfs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"waypoint/internal/sendstream"
)

// These are from linux/btrfs_tree.h.
const (
	chunkTree, chunkObject, chunkKey = 3, 256, 228

	// These are offsets in btrfs_chunk.
	stripeCountAt, stripeDeviceAt, stripeOffsetAt = 44, 48, 56
)

// lastItem returns the item of an object that has the largest offset up to the given one. It is nil if there is none.
func lastItem(file *os.File, tree, object uint64, kind uint32, offset uint64) (start uint64, item []byte, err error) {
	key := searchKey{
		tree: tree, minObject: object, maxObject: object, minType: kind, maxType: kind, maxOffset: offset,
	}
	// The kernel searches only forward.
	for _, distance := range []uint64{mib, gib, offset} {
		key.minOffset = offset - min(offset, distance)
		err = eachItem(file, key, func(_ uint64, _ uint32, at uint64, found []byte) error {
			start, item = at, append(item[:0], found...)
			return nil
		})
		if item != nil || err != nil {
			break
		}
	}
	return start, item, err
}

// blockAt finds a block of a file. It fails with errNotTorn if no direct write can have made that block.
func blockAt(file *os.File, offset uint64) (block, error) {
	info, err := file.Stat()
	if err != nil {
		return block{}, err
	}
	start, item, err := lastItem(file, 0, inodeOf(info).number, extentDataKey, offset)
	if err != nil {
		return block{}, err
	}
	field := func(at int) uint64 { return binary.LittleEndian.Uint64(item[at:]) }
	isPlain := item != nil && item[extentTypeAt] == regularExtent && item[extentCompressionAt] == 0
	if !isPlain || field(extentAddressAt) == 0 || offset-start >= field(extentLengthAt) {
		return block{}, errNotTorn
	}
	return block{field(extentAddressAt) + field(extentOffsetAt) + offset - start, field(extentTransactionAt)}, nil
}

// readUnchecked reads a block from the device of a file's store, without its checksum.
func readUnchecked(file *os.File, address uint64) ([]byte, error) {
	start, chunk, err := lastItem(file, chunkTree, chunkObject, chunkKey, address)
	if err != nil {
		return nil, err
	}
	order := binary.LittleEndian
	if chunk == nil || order.Uint16(chunk[stripeCountAt:]) != 1 || order.Uint64(chunk[stripeDeviceAt:]) != 1 {
		return nil, errors.New("a block with a wrong checksum can be read only from a single device: replace the file")
	}
	device, err := deviceOf(file)
	if err != nil {
		return nil, err
	}
	var data []byte
	// The page cache of the device may have what was in that place before.
	err = withDirect(device.path, os.O_RDONLY, blockSize, func(disk *os.File, buffer []byte) error {
		_, err := disk.ReadAt(buffer, int64(order.Uint64(chunk[stripeOffsetAt:])+address-start))
		data = bytes.Clone(buffer)
		return err
	})
	return data, err
}

// withDirect opens a file for direct I/O, with an aligned buffer of zeros.
func withDirect(path string, flags, size int, use func(*os.File, []byte) error) error {
	file, err := os.OpenFile(path, flags|unix.O_DIRECT, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	buffer, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANONYMOUS|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	return errors.Join(use(file, buffer), unix.Munmap(buffer))
}

// tearsWrites reports whether the kernel gives the buffer of a direct write to the disk. Linux 6.15 goes through the
// page cache instead, and so do updates of some older kernels. Only that way compresses, so a trial in dir tells.
func tearsWrites(dir string) bool {
	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	if err != nil || isAtLeast(string(release), 6, 15) {
		return false
	}
	err = withDirect(dir, os.O_RDWR|unix.O_TMPFILE, 32*blockSize, func(file *os.File, zeros []byte) error {
		if err := unix.Fsetxattr(int(file.Fd()), sendstream.CompressionXattr, []byte("zstd"), 0); err != nil {
			return err
		}
		_, err := file.Write(zeros)
		if err := errors.Join(err, syncAll(file)); err != nil {
			return err
		}
		_, err = blockAt(file, 0)
		return err
	})
	return err == nil
}

// isCached reports whether a file in a subvolume still has a block, and has it in the page cache. It reads nothing,
// because pages that appear during an app's direct write can fail its next fsync.
func isCached(dir, name string, offset uint64, wanted block) bool {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false
	}
	defer root.Close()
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // The app may have put a FIFO there.
	if err != nil {
		return false
	}
	defer file.Close()
	page, err := unix.Mmap(int(file.Fd()), int64(offset-offset%uint64(os.Getpagesize())), 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	var resident byte
	_, _, _ = unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&page[0])), 1, uintptr(unsafe.Pointer(&resident)))
	_ = unix.Munmap(page) // Neither call can fail for a page that is mapped.
	present, _ := blockAt(file, offset)
	return resident&1 != 0 && present == wanted
}
