package btrfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
)

const (
	// loopAttempts bounds the races with other programs for a free loop device, and the wait for one that is detaching.
	loopAttempts = 50
	loopMajor    = 7
)

// loopFor returns the loop device of an image, and attaches one if the image has none. The kernel detaches the device
// when it is neither open nor mounted.
//
// Two devices for one image would destroy the file system. An image can have a device although its mount is gone,
// because a container still uses it. So the device's own descriptor of the image holds a lock.
func loopFor(ctx context.Context, path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for range loopAttempts {
		var loop *os.File
		err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			loop, err = attachLoop(file)
		case errors.Is(err, unix.EWOULDBLOCK):
			loop, err = findLoop(file)
		}
		if err == nil {
			return loop, nil
		}
		if !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENXIO) {
			break
		}
		if err := task.Sleep(ctx, 50*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("attach %s to a loop device: %w", path, err)
}

func attachLoop(file *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	path := fmt.Sprintf("/dev/loop%d", number)
	// In a container, nothing else makes the node of a new device. If this fails, the next step says so.
	_ = unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(number))))
	loop, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	// Direct I/O keeps files from being cached twice. With blocks of 4 KiB it suits every disk, and the kernel does
	// without it where the host's file system has none. Either way, the device passes flushes on.
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: 4096}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	copy(config.Info.File_name[:unix.LO_NAME_SIZE-1], file.Name())
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), &config); err != nil {
		return nil, errors.Join(err, loop.Close())
	}
	return loop, nil
}

// findLoop returns the device to which a file is attached. It fails with EBUSY if it finds none.
func findLoop(file *os.File) (*os.File, error) {
	paths, err := filepath.Glob("/dev/loop[0-9]*")
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		loop, err := openLoop(path, file)
		if err == nil {
			return loop, nil
		}
	}
	return nil, unix.EBUSY
}

// loopOfMount returns the device that is mounted at dir, which must be that of the file.
func loopOfMount(dir string, file *os.File) (*os.File, error) {
	device, err := withDir(dir, deviceOf)
	if err != nil {
		return nil, fmt.Errorf("another file system than %s is mounted there: %w", file.Name(), err)
	}
	return openLoop(device.path, file)
}

// openLoop opens a loop device if the file is attached to it.
func openLoop(path string, file *os.File) (*os.File, error) {
	var stat unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &stat); err != nil {
		return nil, err
	}
	loop, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	status, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	if err != nil || status.Device != uint64(stat.Dev) || status.Inode != stat.Ino {
		return nil, errors.Join(fmt.Errorf("%s is not the device of %s", path, file.Name()), loop.Close())
	}
	return loop, nil
}
