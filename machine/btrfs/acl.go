package btrfs

import (
	"slices"

	"waypoint/internal/sendstream"
)

// This file keeps "btrfs receive" from passing on the default ACL of the top directory. See sendstream.DefaultACLXattr.

// suspendTopACL removes the default ACL that the new snapshot has from its parent.
func (in *reception) suspendTopACL() error {
	if in.topACL == nil {
		return nil
	}
	return in.write(topACLCommand(sendstream.CmdRemoveXattr))
}

// deferTopACL takes a command that sets or removes an attribute, and reports whether it keeps that for the end.
func (in *reception) deferTopACL(c sendstream.Command) bool {
	if c.Text(sendstream.AttrPath) != "" || c.Text(sendstream.AttrXattrName) != sendstream.DefaultACLXattr {
		return false
	}
	in.topACL = slices.Clone(c.Get(sendstream.AttrXattrData))
	return true
}

func (in *reception) restoreTopACL() error {
	if in.topACL == nil {
		return nil
	}
	return in.write(topACLCommand(sendstream.CmdSetXattr).With(sendstream.AttrXattrData, in.topACL))
}

func topACLCommand(kind uint16) sendstream.Command {
	return sendstream.Command{Kind: kind}.With(sendstream.AttrPath, nil).With(sendstream.AttrXattrName, []byte(sendstream.DefaultACLXattr))
}
