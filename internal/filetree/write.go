package filetree

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"

	"golang.org/x/sys/unix"

	"waypoint/errs"
	"waypoint/internal/amount"
)

// This file writes single files. Each gets its name only when it is complete. The system calls take the descriptor of a
// directory and a name without slashes, and follow no link.

const (
	// largeFile is the size from which an incomplete file is kept for the next attempt.
	largeFile = 1 << 20
	// paceBytes is how much is written to a shared disk between two looks at it.
	paceBytes = 8 << 20
	// maxReserve is what stays free on a shared disk. A small disk keeps a twentieth.
	maxReserve = 1 << 30
)

func (u *unpacker) addRegular(dir int, name string, header *tar.Header, content io.Reader) error {
	offset, _ := strconv.ParseInt(header.PAXRecords[offsetRecord], 10, 64) // Most files have no offset.
	draftDir, draft := dir, u.draft
	isLarge := offset+header.Size >= largeFile
	if isLarge {
		listedAs := name
		if u.req.Single {
			listedAs = "."
		}
		draftDir, draft = int(u.dirs[0].Fd()), u.partPrefix+partKey(listedAs, offset+header.Size, header.ModTime)
		if offset == 0 {
			_ = unix.Unlinkat(draftDir, draft, 0) // Usually there is no such file.
		}
	}
	flags := unix.O_WRONLY | unix.O_NOFOLLOW | unix.O_CLOEXEC | unix.O_NONBLOCK
	if offset == 0 {
		flags = unix.O_WRONLY | unix.O_CLOEXEC | unix.O_CREAT | unix.O_EXCL
	}
	fd, err := unix.Openat(draftDir, draft, flags, 0o600)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), name)
	err = u.fill(file, offset, offset+header.Size, content)
	if err == nil {
		err = errors.Join(u.setMetadata(file, header), setTime(draftDir, draft, header))
	}
	err = errors.Join(err, file.Close())
	if err == nil && isLarge {
		err = u.checkClosed(name, 0) // An app may have opened the file during the transfer.
	}
	if err == nil {
		err = rename(draftDir, draft, dir, name)
	}
	isFull := errs.Is(err, errs.Exhausted) || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EFBIG)
	if err != nil && (!isLarge || isFull) {
		_ = unix.Unlinkat(draftDir, draft, 0) // The first error says more.
	}
	return err
}

// fill writes a file from an offset on. Long runs of zeros become holes.
func (u *unpacker) fill(file *os.File, offset, size int64, content io.Reader) error {
	for offset < size {
		block := u.buffer[:min(bufferSize, size-offset)]
		if _, err := io.ReadFull(content, block); err != nil {
			return err
		}
		var err error
		if block[0] == 0 && bytes.Count(block, []byte{0}) == bufferSize {
			err = file.Truncate(offset + bufferSize)
		} else {
			_, err = file.WriteAt(block, offset)
		}
		if err == nil {
			err = u.pace(file, len(block))
		}
		if err != nil {
			return err
		}
		offset += int64(len(block))
		u.stats.Bytes += int64(len(block))
	}
	return nil
}

// pace keeps a shared disk from filling up, and from collecting unwritten data for which the cluster's log would wait.
func (u *unpacker) pace(file *os.File, written int) error {
	u.unmeasured += written
	if !u.target.Shared || u.unmeasured < paceBytes {
		return nil
	}
	u.unmeasured = 0
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
		return err
	}
	free := disk.Bavail * uint64(disk.Bsize)
	if free < min(maxReserve, disk.Blocks*uint64(disk.Bsize)/20) {
		return errs.New(errs.Exhausted, "the volume's disk has only %s free: make room there", amount.Bytes(free))
	}
	return writeBehind(file)
}

func (u *unpacker) addLink(dir int, name string, header *tar.Header) error {
	// The draft also stays after a success, if the name was a hard link to the same file already.
	defer func() { _ = unix.Unlinkat(dir, u.draft, 0) }()
	var err error
	if header.Typeflag == tar.TypeLink {
		err = u.root.Link(path.Join(".", header.Linkname), path.Join(path.Dir(name), u.draft))
	} else {
		err = u.draftSymlink(dir, header)
	}
	if err != nil {
		return err
	}
	return rename(dir, u.draft, dir, name)
}

func (u *unpacker) draftSymlink(dir int, header *tar.Header) error {
	for name := range attributesIn(header) {
		u.stats.lose(header.Name, name, errors.ErrUnsupported)
	}
	err := unix.Symlinkat(header.Linkname, dir, u.draft)
	if err == nil && u.setsOwners {
		err = unix.Fchownat(dir, u.draft, header.Uid, header.Gid, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return err
	}
	return setTime(dir, u.draft, header)
}

func rename(draftDir int, draft string, dir int, name string) error {
	err := unix.Renameat(draftDir, draft, dir, path.Base(name))
	if errors.Is(err, unix.EISDIR) {
		return errs.New(errs.Conflict, "a file cannot replace a directory: remove that first")
	}
	return err
}

// setMetadata sets the owner of a regular file first, because that clears the setuid bit and capabilities.
func (u *unpacker) setMetadata(file *os.File, header *tar.Header) error {
	if err := u.setOwner(file, header); err != nil {
		return err
	}
	if err := u.setAttributes(file, header); err != nil {
		return err
	}
	return u.setMode(file, header, 0)
}

func (u *unpacker) setOwner(file *os.File, header *tar.Header) error {
	if !u.setsOwners {
		return nil
	}
	return file.Chown(header.Uid, header.Gid)
}

func (u *unpacker) setMode(file *os.File, header *tar.Header, more fs.FileMode) error {
	mode := header.FileInfo().Mode() | more
	if !u.setsOwners {
		mode &^= fs.ModeSetuid | fs.ModeSetgid // The bits would grant another user's rights.
	}
	return file.Chmod(mode)
}

func setTime(dir int, name string, header *tar.Header) error {
	at, err := unix.TimeToTimespec(header.ModTime)
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(dir, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}
