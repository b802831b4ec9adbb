package sendstream

import (
	"encoding/binary"
	"math"
	"strings"
	"time"
)

// These extended attributes get special treatment.
const (
	// CompressionXattr tells btrfs how to compress a file. Each receiver decides that for itself.
	CompressionXattr = "btrfs.compression"
	// DefaultACLXattr has the ACL that new files in a directory get. A stream makes each new file in the top directory,
	// and then moves it to its place. So that directory must have no default ACL until the stream ends.
	DefaultACLXattr = "system.posix_acl_default"
)

// Checker checks the commands of one stream, as far as that is possible without its files. The zero value is ready for use.
type Checker struct {
	hasBegun, hasParent bool
	own, parent         [16]byte
}

// Check checks the next command. It fails with errs.Invalid.
func (k *Checker) Check(c Command) error {
	required, isKnown := requiredAttributes(c.Kind)
	if !isKnown {
		return errDamaged("a command is unknown, or lacks the data of a file")
	}
	for _, kind := range required {
		if c.Get(kind) == nil {
			return errDamaged("a command lacks an attribute")
		}
	}
	begins := c.Kind == CmdSubvolume || c.Kind == CmdSnapshot
	if begins == k.hasBegun {
		return errDamaged("it must have exactly one snapshot")
	}
	switch {
	case begins:
		*k = Checker{hasBegun: true, hasParent: c.Kind == CmdSnapshot, own: c.UUID(AttrUUID), parent: c.UUID(AttrCloneUUID)}
		return nil
	case c.Kind == CmdClone && c.UUID(AttrCloneUUID) != k.own && !k.isCloneFromParent(c):
		return errDamaged("it takes data from another snapshot than its parent")
	case c.Kind == CmdFallocate && c.Number(AttrFallocateMode) != punchHole:
		return errDamaged("it allocates space")
	}
	for _, kind := range required {
		if !isValid(c, kind) {
			return errDamaged("a path leads out of the snapshot, or a number is out of range")
		}
	}
	return nil
}

func (k *Checker) isCloneFromParent(c Command) bool {
	return c.Kind == CmdClone && k.hasParent && c.UUID(AttrCloneUUID) == k.parent
}

func requiredAttributes(command uint16) (kinds []uint16, isKnown bool) {
	switch command {
	case CmdEnd:
		return nil, true
	case CmdSubvolume:
		return []uint16{AttrUUID}, true
	case CmdSnapshot:
		return []uint16{AttrUUID, AttrCloneUUID}, true
	case CmdMakeFile, CmdMakeDir, CmdMakeFIFO, CmdMakeSocket, CmdUnlink, CmdRemoveDir:
		return []uint16{AttrPath}, true
	case CmdMakeDevice:
		return []uint16{AttrPath, AttrMode, AttrDevice}, true
	case CmdSymlink, CmdLink:
		return []uint16{AttrPath, AttrPathLink}, true
	case CmdRename:
		return []uint16{AttrPath, AttrPathTo}, true
	case CmdSetXattr:
		return []uint16{AttrPath, AttrXattrName, AttrXattrData}, true
	case CmdRemoveXattr:
		return []uint16{AttrPath, AttrXattrName}, true
	case CmdWrite:
		return []uint16{AttrPath, AttrOffset, AttrData}, true
	case CmdClone:
		return []uint16{AttrPath, AttrOffset, AttrCloneUUID, AttrClonePath, AttrCloneOffset, AttrCloneSize}, true
	case CmdFallocate:
		return []uint16{AttrPath, AttrFallocateMode, AttrOffset, AttrSize}, true
	case CmdTruncate:
		return []uint16{AttrPath, AttrSize}, true
	case CmdChmod:
		return []uint16{AttrPath, AttrMode}, true
	case CmdChown:
		return []uint16{AttrPath, AttrOwner, AttrGroup}, true
	case CmdTimes:
		return []uint16{AttrPath, AttrAccessTime, AttrModifyTime}, true
	}
	return nil, false
}

func isValid(c Command, attribute uint16) bool {
	value := c.Get(attribute)
	switch attribute {
	case AttrPath:
		isTop := len(value) == 0
		return isTop && changesMetadata(c.Kind) || isBelowTop(string(value))
	case AttrPathTo, AttrClonePath:
		return isBelowTop(string(value))
	case AttrPathLink:
		return c.Kind == CmdSymlink || isBelowTop(string(value))
	case AttrOffset, AttrSize, AttrCloneOffset, AttrCloneSize:
		return c.Number(attribute) <= math.MaxInt64
	case AttrAccessTime, AttrModifyTime:
		// A time has 8 bytes of seconds and 4 of nanoseconds.
		return len(value) == 12 && binary.LittleEndian.Uint32(value[8:]) < uint32(time.Second)
	}
	return true
}

func changesMetadata(command uint16) bool {
	switch command {
	case CmdChmod, CmdChown, CmdTimes, CmdSetXattr, CmdRemoveXattr:
		return true
	}
	return false
}

// isBelowTop reports whether a path is relative and consists of ordinary names.
func isBelowTop(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." || strings.Contains(name, "\x00") {
			return false
		}
	}
	return true
}
