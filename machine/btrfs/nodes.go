package btrfs

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"waypoint/errs"
	"waypoint/internal/sendstream"
)

// An extended attribute and the target of a symbolic link must each fit into one node of the metadata. A store with
// larger nodes can thus have files that this one cannot take. The receiver checks that, and not the sender, so that two
// stores with large nodes go on copying such files.

const (
	// smallNode is the size in bytes of a node in a new image. Images of release 0.4 have 16 KiB.
	smallNode = 4096
	// These are the bytes of a node that the headers take beside an attribute's name and value, and beside a target.
	attributeOverhead = 156
	targetOverhead    = 147
)

// temporaryPath matches a path that begins with the name that a stream gives a file until it can move it to its place.
var temporaryPath = regexp.MustCompile(`^o\d+-\d+-\d+(/|$)`)

// valueChecker finds the first value in a stream that is too large for a store. The zero value is ready for use.
type valueChecker struct {
	// These describe that value once it has been found.
	what, path  string
	size, limit int
}

// check takes the next command. After a value that is too large, it holds all commands back until the stream has told
// the place of the file, and then fails with errs.Conflict.
func (k *valueChecker) check(store *Store, c sendstream.Command) (mayPass bool, err error) {
	if k.what == "" {
		if err := k.measure(store, c); err != nil || k.what == "" {
			return err == nil, err
		}
	}
	below, isMoved := strings.CutPrefix(k.path+"/", c.Text(sendstream.AttrPath)+"/")
	if c.Kind == sendstream.CmdRename && isMoved {
		k.path = strings.TrimSuffix(c.Text(sendstream.AttrPathTo)+"/"+below, "/")
	}
	if temporaryPath.MatchString(k.path) && c.Kind != sendstream.CmdEnd {
		return false, nil
	}
	return false, errs.New(errs.Conflict, "%s of %q has %d bytes, but this store takes at most %d: shorten or delete it",
		k.what, abbreviate(cmp.Or(k.path, ".")), k.size, k.limit)
}

// measure notes the value of a command if that is too large.
func (k *valueChecker) measure(store *Store, c sendstream.Command) error {
	var size, overhead int
	switch c.Kind {
	case sendstream.CmdSetXattr:
		size, overhead = attributeSize(c), attributeOverhead
	case sendstream.CmdSymlink:
		size, overhead = len(c.Get(sendstream.AttrPathLink)), targetOverhead
	}
	if size+overhead <= smallNode {
		return nil
	}
	node, err := nodeSize(store.top)
	if err != nil || size+overhead <= node {
		return err
	}
	*k = valueChecker{what: "the link target", path: c.Text(sendstream.AttrPath), size: size, limit: node - overhead}
	if c.Kind == sendstream.CmdSetXattr {
		k.what = fmt.Sprintf("the extended attribute %q", c.Text(sendstream.AttrXattrName))
	}
	return nil
}

func attributeSize(c sendstream.Command) int {
	return len(c.Get(sendstream.AttrXattrName)) + len(c.Get(sendstream.AttrXattrData))
}

// clearLargeAttribute lets "btrfs receive" remove the old value of an attribute before it sets a large one. Btrfs may
// refuse to let a value grow unless the old and the new one fit into one node together.
func (in *reception) clearLargeAttribute(c sendstream.Command) error {
	mayBeRefused := c.Kind == sendstream.CmdSetXattr && 2*(attributeSize(c)+attributeOverhead) > smallNode
	if !mayBeRefused {
		return nil
	}
	// The removal would fail if the file lacked the attribute.
	if err := in.write(c.With(sendstream.AttrXattrData, nil)); err != nil {
		return err
	}
	removal := sendstream.Command{Kind: sendstream.CmdRemoveXattr}.With(sendstream.AttrPath, c.Get(sendstream.AttrPath))
	return in.write(removal.With(sendstream.AttrXattrName, c.Get(sendstream.AttrXattrName)))
}
