package sendstream

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// applier applies the commands of a stream that has passed its Checker.
type applier struct {
	top     tree
	checker *Checker
	options Options
	// topACL is the default ACL that the top directory gets at the end, or nil.
	topACL []byte
	// topTimes are the times that it gets then. Files pass through it, and a stream does not always make up for that.
	topTimes []unix.Timespec

	// file is the file of the last write, or nil. It has the path filePath.
	file     *os.File
	filePath string

	// saved has the ranges that the stream clones from its parent, in their order, or is nil. The offsets are those of
	// the next range to save and to use.
	saved                 *os.File
	saveOffset, useOffset int64
}

func newApplier(dir string, checker *Checker, o Options) (*applier, error) {
	top, err := openTree(dir)
	if err != nil {
		return nil, err
	}
	return &applier{top: top, checker: checker, options: o}, nil
}

func (a *applier) close() error {
	err := errors.Join(a.closeFile(), a.top.close())
	if a.saved != nil {
		err = errors.Join(err, a.saved.Close())
	}
	return err
}

func (a *applier) apply(c Command) error {
	switch c.Kind {
	case CmdSubvolume, CmdSnapshot:
		return a.top.at("", a.begin)
	case CmdEnd:
		return a.top.at("", a.end)
	case CmdWrite, CmdClone, CmdFallocate, CmdTruncate:
		return a.changeContent(c)
	case CmdRename, CmdUnlink:
		// The path of the open file may lead to another file afterwards.
		if err := a.closeFile(); err != nil {
			return err
		}
	case CmdSetXattr, CmdRemoveXattr:
		name := c.Text(AttrXattrName)
		if name == CompressionXattr {
			return nil
		}
		if name == DefaultACLXattr && c.Text(AttrPath) == "" {
			a.topACL = slices.Clone(c.Get(AttrXattrData))
			return nil
		}
	}
	return a.top.at(c.Text(AttrPath), func(e entry) error { return a.changeEntry(e, c) })
}

func (a *applier) changeEntry(e entry, c Command) error {
	switch c.Kind {
	case CmdMakeFile:
		return e.make(unix.S_IFREG, 0)
	case CmdMakeFIFO:
		return e.make(unix.S_IFIFO, 0)
	case CmdMakeSocket:
		return e.make(unix.S_IFSOCK, 0)
	case CmdMakeDevice:
		return e.make(uint32(c.Number(AttrMode))&unix.S_IFMT, int(c.Number(AttrDevice)))
	case CmdMakeDir:
		return os.NewSyscallError("mkdir", unix.Mkdirat(e.dir, e.name, 0o700))
	case CmdSymlink:
		return os.NewSyscallError("symlink", unix.Symlinkat(c.Text(AttrPathLink), e.dir, e.name))
	case CmdRemoveDir:
		return os.NewSyscallError("rmdir", unix.Unlinkat(e.dir, e.name, unix.AT_REMOVEDIR))
	case CmdUnlink:
		return a.unlessSocket("unlink", unix.Unlinkat(e.dir, e.name, 0))
	case CmdRename:
		return a.top.at(c.Text(AttrPathTo), func(to entry) error {
			return a.unlessSocket("rename", unix.Renameat(e.dir, e.name, to.dir, to.name))
		})
	case CmdLink:
		return a.top.at(c.Text(AttrPathLink), func(from entry) error {
			return a.unlessSocket("link", unix.Linkat(from.dir, from.name, e.dir, e.name, 0))
		})
	}
	return a.changeMetadata(e, c)
}

func (a *applier) changeMetadata(e entry, c Command) error {
	switch c.Kind {
	case CmdChown:
		owner, group := int(c.Number(AttrOwner)), int(c.Number(AttrGroup))
		return a.unlessSocket("chown", unix.Fchownat(e.dir, e.name, owner, group, unix.AT_SYMLINK_NOFOLLOW))
	case CmdChmod:
		return a.unlessSocket("chmod", e.chmod(uint32(c.Number(AttrMode))&^unix.S_IFMT))
	case CmdTimes:
		return a.unlessSocket("set times", a.setTimes(e, c))
	case CmdSetXattr:
		return a.unlessSocket("setxattr", setXattr(e.path(), c.Text(AttrXattrName), c.Get(AttrXattrData)))
	}
	err := unix.Lremovexattr(e.path(), c.Text(AttrXattrName))
	if errors.Is(err, unix.ENODATA) {
		return nil // The kernel removes some attributes by itself, such as the capabilities of a file that changes.
	}
	return a.unlessSocket("removexattr", err)
}

func setXattr(path, name string, value []byte) error {
	err := unix.Lsetxattr(path, name, value, 0)
	// Btrfs may refuse to let a value grow unless the old and the new one fit into one node of its metadata together.
	if errors.Is(err, unix.ENOSPC) && unix.Lremovexattr(path, name) == nil {
		return unix.Lsetxattr(path, name, value, 0)
	}
	return err
}

// unlessSocket returns the error of a call, unless the call has only missed a file that may have been a socket.
func (a *applier) unlessSocket(call string, err error) error {
	if a.options.MayLackSockets && errors.Is(err, unix.ENOENT) {
		return nil
	}
	return os.NewSyscallError(call, err)
}

func (a *applier) setTimes(e entry, c Command) error {
	var times []unix.Timespec
	for _, value := range [][]byte{c.Get(AttrAccessTime), c.Get(AttrModifyTime)} {
		seconds, nanoseconds := binary.LittleEndian.Uint64(value), binary.LittleEndian.Uint32(value[8:])
		converted, err := unix.TimeToTimespec(time.Unix(int64(seconds), int64(nanoseconds)))
		if err != nil {
			return err
		}
		times = append(times, converted)
	}
	if c.Text(AttrPath) == "" {
		a.topTimes = times
	}
	return unix.UtimesNanoAt(e.dir, e.name, times, unix.AT_SYMLINK_NOFOLLOW)
}

// begin notes the times and the default ACL of the top directory, and removes that ACL.
func (a *applier) begin(top entry) error {
	var stat unix.Stat_t
	if err := unix.Fstat(top.dir, &stat); err != nil {
		return os.NewSyscallError("stat", err)
	}
	a.topTimes = []unix.Timespec{stat.Atim, stat.Mtim}
	size, err := unix.Lgetxattr(top.path(), DefaultACLXattr, nil)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	if err != nil {
		return os.NewSyscallError("getxattr", err)
	}
	a.topACL = make([]byte, size)
	if _, err := unix.Lgetxattr(top.path(), DefaultACLXattr, a.topACL); err != nil {
		return os.NewSyscallError("getxattr", err)
	}
	return os.NewSyscallError("removexattr", unix.Lremovexattr(top.path(), DefaultACLXattr))
}

func (a *applier) end(top entry) error {
	if err := unix.UtimesNanoAt(top.dir, top.name, a.topTimes, 0); err != nil {
		return os.NewSyscallError("set times", err)
	}
	if a.topACL == nil {
		return nil
	}
	return os.NewSyscallError("setxattr", unix.Lsetxattr(top.path(), DefaultACLXattr, a.topACL, 0))
}
