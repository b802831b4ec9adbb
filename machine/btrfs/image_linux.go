package btrfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"waypoint/internal/atomicfile"
	"waypoint/internal/diskspace"
)

const (
	// With compress-force, no extent is larger than 512 KiB, so an overwritten part of a file is soon freed. A discard
	// would punch holes into the image.
	mountOptions = "compress-force=zstd:1,nodiscard," + flushOption
	// With nodev, a received stream cannot reach a disk through a device node.
	mountFlags = unix.MS_NOATIME | unix.MS_NODEV

	// flagNoCOW is FS_NOCOW_FL.
	flagNoCOW = 0x00800000
)

// Supported returns why this machine cannot have a store, and what to do. It returns nil if the machine can.
func Supported() error {
	var system unix.Utsname
	if err := unix.Uname(&system); err != nil {
		return err
	}
	release := unix.ByteSliceToString(system.Release[:])
	if !isAtLeast(release, 5, 10) {
		return fmt.Errorf("the kernel %s is too old: install Linux 5.10 or newer", release)
	}
	if !kernelHasBtrfs() {
		return errors.New("the kernel has no btrfs: install a kernel that has it, as those of Debian and Ubuntu do")
	}
	if _, err := findProgram("btrfs"); err != nil {
		return err
	}
	_, err := findProgram("mkfs.btrfs")
	return err
}

// kernelHasBtrfs does not load the module. The first mount does that.
func kernelHasBtrfs() bool {
	known, err := os.ReadFile("/proc/filesystems")
	if err == nil && bytes.Contains(known, []byte("\tbtrfs\n")) {
		return true
	}
	// The system makes this node at boot if the module is installed.
	_, err = os.Stat("/dev/btrfs-control")
	return err == nil
}

// checkOperatorsDir checks that the directory is on btrfs, and says how that is best mounted.
func checkOperatorsDir(cfg Config) error {
	var stat unix.Statfs_t
	if err := unix.Statfs(cfg.Dir, &stat); err != nil {
		return fmt.Errorf("%w: mount its file system, or make the directory", err)
	}
	if uint32(stat.Type) != unix.BTRFS_SUPER_MAGIC {
		return errors.New("the directory is not on btrfs: mount its file system, or name another directory")
	}
	const wanted = unix.ST_NOATIME | unix.ST_NODEV
	if stat.Flags&wanted != wanted {
		cfg.Logger.Warn("mount the volume storage with noatime,nodev,compress-force=zstd:1, or else reading files causes rounds",
			"dir", cfg.Dir)
	}
	return nil
}

// image is the file that has a store's file system, with its loop device.
type image struct {
	cfg  Config
	file *os.File
	loop *os.File

	growing sync.Mutex // held while the size changes
}

// openImage makes the image if there is none, and mounts it if it is not mounted.
func openImage(ctx context.Context, cfg Config) (*image, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	mounted, err := isMountPoint(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if !mounted && !Exists(cfg) {
		if err := makeImage(ctx, cfg); err != nil {
			return nil, fmt.Errorf("make %s: %w", cfg.File, err)
		}
	}
	m := &image{cfg: cfg}
	m.file, err = os.OpenFile(cfg.File, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if mounted {
		m.loop, err = loopOfMount(cfg.Dir, m.file)
	} else {
		err = m.mount(ctx)
	}
	if err == nil {
		err = os.Chmod(cfg.Dir, 0o700)
	}
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

func isMountPoint(dir string) (bool, error) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, 0, &stat); err != nil {
		return false, &fs.PathError{Op: "statx", Path: dir, Err: err}
	}
	return stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, nil
}

// makeImage formats a new file, which gets the image's name only when it is whole. So a file with that name is never
// formatted, and an interrupted attempt starts again.
func makeImage(ctx context.Context, cfg Config) error {
	dir, unfinished := filepath.Dir(cfg.File), cfg.File+".new"
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Remove(unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	host, err := diskspace.Measure(dir)
	if err != nil {
		return err
	}
	size := min(wantedSize(0, 0), largestSize(0, cfg.Limit, host))
	if size < smallestImage {
		return errHostIsFull(cfg.File, host)
	}
	file, err := os.OpenFile(unfinished, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	defer os.Remove(unfinished)
	// If the host's file system is btrfs too, only this flag keeps the file allocated. Others refuse the flag.
	_ = unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, flagNoCOW)
	if err := allocate(file, size); err != nil {
		return err
	}
	mkfs, err := findProgram("mkfs.btrfs")
	if err != nil {
		return err
	}
	if err := format(ctx, mkfs, unfinished); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, unfinished, unix.AT_FDCWD, cfg.File, unix.RENAME_NOREPLACE); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// formatOptions returns the options of mkfs.btrfs for a machine whose memory has pages of a size in bytes.
//
// A commit writes each changed node of the metadata whole, so small nodes save much of what a round writes. Not all
// kernels mount a file system whose nodes are smaller than a page, so other machines keep the program's default.
func formatOptions(pageSize int) []string {
	options := []string{"--quiet", "--nodiscard", "--metadata=dup", "--label=waypoint"}
	if pageSize == smallNode {
		options = append(options, fmt.Sprintf("--nodesize=%d", smallNode))
	}
	return options
}

// formatAttempts is how often mkfs.btrfs may run for one image.
const formatAttempts = 5

// format runs mkfs.btrfs on a file. Before it writes, the program looks at all mounted loop devices, and gives up if
// one of them is detached at that moment. Only its message tells, and it then runs again.
func format(ctx context.Context, mkfs, file string) error {
	args := append(formatOptions(os.Getpagesize()), file)
	for attempt := 1; ; attempt++ {
		output, err := exec.CommandContext(ctx, mkfs, args...).CombinedOutput()
		if err == nil {
			return nil
		}
		if attempt == formatAttempts || !bytes.Contains(output, []byte("cannot check mount status")) {
			return fmt.Errorf("mkfs.btrfs: %w: %s", err, bytes.TrimSpace(output))
		}
	}
}

// allocate gives each of the first bytes of a file its place on the disk, so that no write to them can fail for lack
// of space. Btrfs would become read-only after such a failure.
func allocate(file *os.File, size uint64) error {
	if err := unix.Fallocate(int(file.Fd()), 0, 0, int64(size)); err != nil {
		return &fs.PathError{Op: "allocate", Path: file.Name(), Err: err}
	}
	return file.Sync()
}

func (m *image) mount(ctx context.Context) (err error) {
	m.loop, err = loopFor(ctx, m.cfg.File)
	if err != nil {
		return err
	}
	if err := unix.Mount(m.loop.Name(), m.cfg.Dir, "btrfs", mountFlags, mountOptions); err != nil {
		return fmt.Errorf(`mount %s: %w: "journalctl -k" may say why; the file was left as it is`, m.cfg.File, err)
	}
	return nil
}

// grow gives the file, the loop device and the file system the size that they should have. It also finishes a growth
// that was interrupted. top is any open file in the store.
func (m *image) grow(top *os.File) error {
	m.growing.Lock()
	defer m.growing.Unlock()
	device, err := deviceOf(top)
	if err != nil {
		return err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(int(m.file.Fd()), &stat); err != nil {
		return err
	}
	size := uint64(stat.Size) / mib * mib
	// The program fstrim punches holes into the file, whatever the options of the mount are.
	if stat.Blocks*512 < stat.Size {
		if err := allocate(m.file, uint64(stat.Size)); err != nil {
			return err
		}
	}
	wanted := wantedSize(size, device.assigned)
	if m.cfg.Limit != 0 {
		wanted = min(wanted, m.cfg.Limit)
	}
	var shortage error
	if wanted > size {
		host, err := diskspace.Measure(filepath.Dir(m.cfg.File))
		if err != nil {
			return err
		}
		allowed := min(wanted, largestSize(size, m.cfg.Limit, host))
		if allowed == size {
			shortage = errHostIsFull(m.cfg.File, host)
		} else if err := allocate(m.file, allowed); err != nil {
			return err
		}
		size = allowed
	}
	if size > device.size {
		return m.resize(top)
	}
	return shortage
}

// rescue grows the image by rescueStep, even where grow has stopped.
func (m *image) rescue(top *os.File) error {
	m.growing.Lock()
	defer m.growing.Unlock()
	device, err := deviceOf(top)
	if err != nil {
		return err
	}
	host, err := diskspace.Measure(filepath.Dir(m.cfg.File))
	if err != nil {
		return err
	}
	if !mayRescue(device.size, m.cfg.Limit, host) {
		return errHostIsFull(m.cfg.File, host)
	}
	if err := allocate(m.file, device.size+rescueStep); err != nil {
		return err
	}
	return m.resize(top)
}

// resize lets the file system use all of the file.
func (m *image) resize(top *os.File) error {
	if err := m.resizeLoop(); err != nil {
		return err
	}
	return fillDevice(top)
}

// resizeLoop gives the loop device the size of the file.
func (m *image) resizeLoop() error {
	// After a power cut, the file must not be smaller than its file system.
	if err := m.file.Sync(); err != nil {
		return err
	}
	if err := unix.IoctlSetInt(int(m.loop.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("resize %s: %w", m.loop.Name(), err)
	}
	return nil
}

func (m *image) close() error {
	err := m.file.Close()
	if m.loop != nil {
		err = errors.Join(err, m.loop.Close())
	}
	return err
}
