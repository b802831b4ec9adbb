package btrfs

import (
	"context"
	"slices"
)

// A stream makes each new file in the top directory, and then moves it to its place. The file would inherit the default
// ACL of the top directory on that way. So that directory has no default ACL until the stream ends.

// defaultACLAttribute is the extended attribute of a directory with the ACL that new files in it get.
const defaultACLAttribute = "system.posix_acl_default"

// suspendTopACL removes the default ACL that the new snapshot has from its parent.
func (in *reception) suspendTopACL(ctx context.Context) error {
	if in.topACL == nil {
		return nil
	}
	return in.write(ctx, topACLCommand(cmdRemoveXattr))
}

// deferTopACL takes a command that sets or removes an attribute, and reports whether it keeps that for the end.
func (in *reception) deferTopACL(c command) bool {
	if c.text(attrPath) != "" || c.text(attrXattrName) != defaultACLAttribute {
		return false
	}
	in.topACL = slices.Clone(c.get(attrXattrData))
	return true
}

func (in *reception) restoreTopACL(ctx context.Context) error {
	if in.topACL == nil {
		return nil
	}
	return in.write(ctx, topACLCommand(cmdSetXattr).with(attrXattrData, in.topACL))
}

func topACLCommand(kind uint16) command {
	return command{kind, []attribute{{attrPath, nil}, {attrXattrName, []byte(defaultACLAttribute)}}}
}
