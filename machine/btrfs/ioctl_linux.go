package btrfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The requests and their arguments are those of linux/btrfs.h, on amd64 and arm64.
const (
	iocResize         = 0x50009403
	iocSync           = 0x00009408
	iocSubvolCreate   = 0x5000940e
	iocSnapDestroy    = 0x5000940f
	iocWaitSync       = 0x40089416
	iocSnapCreateV2   = 0x50009417
	iocStartSync      = 0x80089418
	iocSubvolSetFlags = 0x4008941a
	iocDevInfo        = 0xd000941e
	iocFSInfo         = 0x8400941f
	iocSetReceived    = 0xc0c89425
	iocSend           = 0x40489426
	iocGetSubvolInfo  = 0x81f8943c
	iocGetRootRefs    = 0xd000943d

	flagReadOnly   = 1 << 1
	flagNoFileData = 1 << 0

	// rootInode is the number of the top directory of each subvolume.
	rootInode = 256
)

type nameArgs struct {
	_    int64
	name [4088]byte
}

type snapshotArgs struct {
	source int64
	_      uint64
	flags  uint64
	_      [4]uint64
	name   [4040]byte
}

type subvolumeArgs struct {
	id                         uint64
	_                          [256]byte
	_, _                       uint64
	generation                 uint64
	_                          uint64
	uuid, parentUUID, received uuid
	ctransid, otransid         uint64
	_                          [18]uint64
}

type rootRefArgs struct {
	_     [511]uint64
	count uint8
	_     [7]byte
}

type receivedArgs struct {
	uuid uuid
	_    [23]uint64
}

type sendArgs struct {
	fd          int64
	sourceCount uint64
	sources     *uint64
	parent      uint64
	flags       uint64
	_           [4]uint64
}

type deviceArgs struct {
	id             uint64
	_              uuid
	assigned, size uint64
	_              [379]uint64
	path           [1024]byte
}

type fileSystemArgs struct {
	lastDevice, _ uint64
	id            uuid
	nodeSize, _   uint32
	_             [123]uint64
}

func ioctl[T any](file *os.File, operation string, request uintptr, args *T) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, file.Fd(), request, uintptr(unsafe.Pointer(args)))
	runtime.KeepAlive(file)
	if errno != 0 {
		return &fs.PathError{Op: operation, Path: file.Name(), Err: errno}
	}
	return nil
}

func named(name string) *nameArgs {
	args := &nameArgs{}
	copy(args.name[:], name)
	return args
}

func createSubvolume(dir *os.File, name string) error {
	return ioctl(dir, "create the subvolume "+name+" in", iocSubvolCreate, named(name))
}

// destroySubvolume removes the name at once. The kernel frees the space later.
func destroySubvolume(dir *os.File, name string) error {
	return ioctl(dir, "delete the subvolume "+name+" in", iocSnapDestroy, named(name))
}

// createSnapshot first writes what source has in the page cache. The snapshot appears when it is on the disk.
func createSnapshot(source, dir *os.File, name string, readOnly bool) error {
	args := &snapshotArgs{source: int64(source.Fd())}
	copy(args.name[:], name)
	if readOnly {
		args.flags = flagReadOnly
	}
	defer runtime.KeepAlive(source)
	return ioctl(dir, "create the snapshot "+name+" in", iocSnapCreateV2, args)
}

// setReadOnly also commits the transaction.
func setReadOnly(subvolume *os.File, readOnly bool) error {
	var flags uint64
	if readOnly {
		flags = flagReadOnly
	}
	return ioctl(subvolume, "set the flags of", iocSubvolSetFlags, &flags)
}

// setReceived marks a writable subvolume as a copy of another one.
func setReceived(subvolume *os.File, original uuid) error {
	return ioctl(subvolume, "mark as received", iocSetReceived, &receivedArgs{uuid: original})
}

func describe(dir *os.File) (subvolume, error) {
	var args subvolumeArgs
	err := ioctl(dir, "describe the subvolume", iocGetSubvolInfo, &args)
	return subvolume{
		id: args.id, uuid: args.uuid, source: args.parentUUID, original: args.received,
		createdIn: args.otransid, changedIn: args.ctransid, writtenIn: args.generation,
	}, err
}

// hasNested reports whether there are subvolumes in a subvolume.
func hasNested(subvolume *os.File) (bool, error) {
	var args rootRefArgs
	err := ioctl(subvolume, "list the subvolumes in", iocGetRootRefs, &args)
	if errors.Is(err, unix.EOVERFLOW) {
		return true, nil
	}
	return args.count > 0, err
}

// commit makes all changes of names and attributes durable, without waiting for data in the page cache. It returns the
// number of the last transaction.
func commit(file *os.File) (uint64, error) {
	var transaction uint64
	if err := ioctl(file, "commit", iocStartSync, &transaction); err != nil {
		return 0, err
	}
	return transaction, ioctl(file, "commit", iocWaitSync, &transaction)
}

// syncAll makes all that was written to the file system durable.
func syncAll(file *os.File) error { return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd()))) }

// wakeCleaner syncs the file system, and then starts the kernel's thread that frees deleted subvolumes.
func wakeCleaner(file *os.File) error { return ioctl[byte](file, "sync", iocSync, nil) }

func isReadOnly(file *os.File) bool {
	var stat unix.Statfs_t
	return unix.Fstatfs(int(file.Fd()), &stat) == nil && stat.Flags&unix.ST_RDONLY != 0
}

// getAttribute returns an extended attribute of a file, or nil if the file lacks it.
func getAttribute(path, name string) ([]byte, error) {
	size, err := unix.Getxattr(path, name, nil)
	if isNoAttribute(err) {
		return nil, nil
	}
	if err != nil {
		return nil, os.NewSyscallError("getxattr", err)
	}
	value := make([]byte, size)
	_, err = unix.Getxattr(path, name, value)
	return value, os.NewSyscallError("getxattr", err)
}

func setAttribute(path, name string, value []byte) error {
	return os.NewSyscallError("setxattr", unix.Setxattr(path, name, value, 0))
}

// removeAttribute removes an extended attribute of a file. Either may be missing.
func removeAttribute(path, name string) error {
	err := unix.Removexattr(path, name)
	if isNoAttribute(err) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return os.NewSyscallError("removexattr", err)
}

// isNoAttribute also knows the errors for a name that no attribute can have.
func isNoAttribute(err error) bool {
	return errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ERANGE)
}

// disksOf returns the directory in which the kernel lists the block devices of a file system.
func disksOf(file *os.File) (string, error) {
	var args fileSystemArgs
	err := ioctl(file, "describe the file system of", iocFSInfo, &args)
	id := args.id
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x/devices", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), err
}

// nodeSize returns the size in bytes of a node of a file system's metadata.
func nodeSize(file *os.File) (int, error) {
	var args fileSystemArgs
	err := ioctl(file, "describe the file system of", iocFSInfo, &args)
	return int(args.nodeSize), err
}

// device is the only device of a file system. Of its size, btrfs has assigned some bytes to data or metadata.
type device struct {
	path           string
	size, assigned uint64
}

func deviceOf(file *os.File) (device, error) {
	args := deviceArgs{id: 1}
	err := ioctl(file, "describe the device of", iocDevInfo, &args)
	return device{path: unix.ByteSliceToString(args.path[:]), size: args.size, assigned: args.assigned}, err
}

// fillDevice grows a file system to the size of its device.
func fillDevice(file *os.File) error { return ioctl(file, "resize", iocResize, named("max")) }

// sendPipe returns a pipe for sendSnapshot. The kernel needs an end that blocks, and the reader one that can be closed
// during a read.
func sendPipe() (r, w *os.File, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, nil, os.NewSyscallError("pipe", err)
	}
	// A larger pipe only saves switches between the threads.
	_, _ = unix.FcntlInt(uintptr(ends[0]), unix.F_SETPIPE_SZ, mib)
	if err := unix.SetNonblock(ends[0], true); err != nil {
		return nil, nil, errors.Join(err, unix.Close(ends[0]), unix.Close(ends[1]))
	}
	return os.NewFile(uintptr(ends[0]), "stream"), os.NewFile(uintptr(ends[1]), "stream"), nil
}

// sendSnapshot writes the difference between a snapshot and the subvolume with the ID parent, or all files if that is
// 0. Without withData, the stream has only the places of the data.
func sendSnapshot(snapshot *os.File, parent uint64, withData bool, pipe *os.File) error {
	args := &sendArgs{fd: int64(pipe.Fd()), parent: parent}
	if parent != 0 {
		args.sourceCount, args.sources = 1, &parent
	}
	if !withData {
		args.flags = flagNoFileData
	}
	defer runtime.KeepAlive(pipe)
	// After a signal, such as that of a child's exit, the kernel would begin the stream again in its middle.
	return withoutSignals(func() error { return ioctl(snapshot, "send", iocSend, args) })
}

// withoutSignals makes a call on a thread that no signal interrupts.
func withoutSignals(call func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &all, &before); err != nil {
		return err
	}
	err := call()
	return errors.Join(err, unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil))
}

// nextData returns the first offset from the given one that is not in a hole or only preallocated, or else size.
func nextData(file *os.File, offset, size uint64) (uint64, error) {
	next, err := file.Seek(int64(offset), unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return size, nil
	}
	return uint64(next), err
}

func inodeOf(info fs.FileInfo) inode {
	stat := info.Sys().(*syscall.Stat_t)
	return inode{
		number: stat.Ino, allocated: uint64(stat.Blocks) * 512, permissions: stat.Mode &^ unix.S_IFMT,
		hasLinks: stat.Nlink > 1, isSubvolume: info.IsDir() && stat.Ino == rootInode,
	}
}
