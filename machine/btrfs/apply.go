package btrfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"time"
)

// This file does what "btrfs receive" does for the commands that most small streams have. No path can lead out of the
// subvolume, because all calls go through an os.Root, and only regular files are opened.

// isOrdinary reports whether applyStream knows a command.
func isOrdinary(c command) bool {
	switch c.kind {
	case cmdSnapshot, cmdMakeFile, cmdMakeDir, cmdRename, cmdLink, cmdUnlink, cmdRemoveDir,
		cmdWrite, cmdFallocate, cmdTruncate, cmdChmod, cmdChown, cmdTimes, cmdEnd:
		return true
	}
	return false
}

// applyStream applies a whole stream of ordinary commands to a directory that has the files of the stream's parent.
func applyStream(dir string, stream []command) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, c := range stream {
		if err := apply(root, c); err != nil {
			return err
		}
	}
	return nil
}

func apply(root *os.Root, c command) error {
	path := c.text(attrPath)
	if path == "" {
		path = "."
	}
	switch c.kind {
	case cmdSnapshot, cmdEnd:
		return nil
	case cmdMakeFile:
		file, err := root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return file.Close()
	case cmdMakeDir:
		return root.Mkdir(path, 0o700)
	case cmdRename:
		return root.Rename(path, c.text(attrPathTo))
	case cmdLink:
		return root.Link(c.text(attrPathLink), path)
	case cmdUnlink, cmdRemoveDir:
		return root.Remove(path)
	case cmdChown:
		return root.Lchown(path, int(c.number(attrOwner)), int(c.number(attrGroup)))
	}
	// The remaining calls would follow a link, and could open a device.
	info, err := root.Lstat(path)
	switch {
	case err != nil:
		return err
	case !info.IsDir() && !info.Mode().IsRegular():
		return fmt.Errorf("%q is a special file", path)
	case c.kind == cmdChmod:
		return root.Chmod(path, fileMode(c.number(attrMode)))
	case c.kind == cmdTimes:
		return applyTimes(root, path, c)
	}
	file, err := root.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(applyToContent(file, c), file.Close())
}

func applyToContent(file *os.File, c command) error {
	offset, size := int64(c.number(attrOffset)), int64(c.number(attrSize))
	switch c.kind {
	case cmdWrite:
		_, err := file.WriteAt(c.get(attrData), offset)
		return err
	case cmdFallocate:
		return makeHole(file, offset, size)
	case cmdTruncate:
		return file.Truncate(size)
	}
	return fmt.Errorf("the command %d is unknown", c.kind)
}

func applyTimes(root *os.Root, path string, c command) error {
	accessed, hasAccessed := timeOf(c.get(attrAccessTime))
	modified, hasModified := timeOf(c.get(attrModifyTime))
	if !hasAccessed || !hasModified {
		return fmt.Errorf("%q has an unusual time", path)
	}
	return root.Chtimes(path, accessed, modified)
}

// timeOf decodes the seconds and nanoseconds of an attribute. It refuses the times that package os cannot set.
func timeOf(value []byte) (t time.Time, ok bool) {
	if len(value) != 12 {
		return time.Time{}, false
	}
	seconds, nanoseconds := binary.LittleEndian.Uint64(value), binary.LittleEndian.Uint32(value[8:])
	ok = seconds < math.MaxInt64/uint64(time.Second) && nanoseconds < uint32(time.Second)
	return time.Unix(int64(seconds), int64(nanoseconds)), ok
}

// fileMode converts a mode as for chmod.
func fileMode(bits uint64) fs.FileMode {
	mode := fs.FileMode(bits).Perm()
	for bit, flag := range map[uint64]fs.FileMode{0o4000: fs.ModeSetuid, 0o2000: fs.ModeSetgid, 0o1000: fs.ModeSticky} {
		if bits&bit != 0 {
			mode |= flag
		}
	}
	return mode
}
