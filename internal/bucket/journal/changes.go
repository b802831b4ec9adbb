package journal

import (
	"cmp"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/journalpb"
	"waypoint/internal/sendstream"
)

// This file tells from a stream of "btrfs send" which paths it changes. A stream makes each file under a temporary name,
// parks others under such names, and renames a file by a link and an unlink. So the commands are played on a tree that has
// only the paths which they touch, and that tree is compared with its beginning.

const (
	// maxPaths and maxPathBytes bound what a summary lists of one volume.
	maxPaths     = 200
	maxPathBytes = 16 << 10
	// maxNodes bounds the memory for one stream. Beyond it, files are only counted.
	maxNodes = 200_000
)

// node is a name in that tree.
type node struct {
	origin   string // the path before the stream; empty for a new name
	children map[string]*node
	file     *file
	isMoved  bool
}

// file is what the names of one file share.
type file struct {
	isNew, isDir, isWritten bool
	hasNewName              bool
}

type changeTree struct {
	top     node
	nodes   int
	removed []*node
	// counted has the totals of the commands after maxNodes.
	counted     journalpb.Changes
	lastWritten string
}

// readChanges returns all changes of a stream, sorted by path.
func readChanges(stream io.Reader) (*journalpb.Changes, error) {
	t := &changeTree{top: node{origin: ".", file: &file{}}}
	err := sendstream.Read(stream, func(c sendstream.Command) error {
		if t.nodes < maxNodes {
			t.play(c)
		} else {
			t.count(c)
		}
		return nil
	})
	return t.changes(), err
}

// at returns the node of a path. One that the stream has not touched yet is where it was in its directory.
func (t *changeTree) at(name string) *node {
	if name == "." || name == "" || name == "/" {
		return &t.top
	}
	dir := t.at(path.Dir(name))
	if dir.children[path.Base(name)] == nil {
		t.put(dir, path.Base(name), &node{origin: path.Join(dir.origin, path.Base(name)), file: &file{}})
		t.nodes++
	}
	return dir.children[path.Base(name)]
}

func (t *changeTree) put(dir *node, name string, n *node) {
	if dir.children == nil {
		dir.children = map[string]*node{}
	}
	dir.children[name] = n
}

func (t *changeTree) add(name string, n *node) { t.put(t.at(path.Dir(name)), path.Base(name), n) }

func (t *changeTree) take(name string) *node {
	n := t.at(name)
	delete(t.at(path.Dir(name)).children, path.Base(name))
	return n
}

func (t *changeTree) play(c sendstream.Command) {
	name := c.Text(sendstream.AttrPath)
	switch c.Kind {
	case sendstream.CmdMakeFile, sendstream.CmdMakeDir, sendstream.CmdSymlink,
		sendstream.CmdMakeDevice, sendstream.CmdMakeFIFO, sendstream.CmdMakeSocket:
		t.add(name, &node{file: &file{isNew: true, isDir: c.Kind == sendstream.CmdMakeDir}})
		t.nodes++
	case sendstream.CmdLink:
		linked := t.at(c.Text(sendstream.AttrPathLink)).file
		linked.hasNewName = true
		t.add(name, &node{file: linked})
		t.nodes++
	case sendstream.CmdRename:
		if n := t.take(name); n != &t.top { // A damaged stream must make no cycle.
			n.isMoved = true
			t.add(c.Text(sendstream.AttrPathTo), n)
		}
	case sendstream.CmdUnlink, sendstream.CmdRemoveDir:
		n := t.take(name)
		n.file.isDir = c.Kind == sendstream.CmdRemoveDir
		t.removed = append(t.removed, n)
	case sendstream.CmdWrite, sendstream.CmdClone, sendstream.CmdTruncate, sendstream.CmdFallocate:
		t.at(name).file.isWritten = true
	}
}

func (t *changeTree) count(c sendstream.Command) {
	t.counted.MoreBelow = []byte(".")
	switch name := c.Text(sendstream.AttrPath); {
	case c.Kind == sendstream.CmdMakeFile || c.Kind == sendstream.CmdSymlink:
		t.counted.Created++
	case c.Kind == sendstream.CmdRename:
		t.lastWritten = c.Text(sendstream.AttrPathTo) // The content of a new file follows.
	case c.Kind == sendstream.CmdUnlink:
		t.counted.Deleted++
	case c.Kind == sendstream.CmdWrite && name != t.lastWritten:
		t.counted.Changed++
		t.lastWritten = name
	}
}

// outcome is what has become of a path.
type outcome struct {
	kind  journalpb.PathChange_Kind
	isDir bool
}

// outcomes compares the tree with its beginning.
func (t *changeTree) outcomes() map[string]outcome {
	gone, present := map[string]outcome{}, map[string]outcome{}
	for _, n := range t.removed {
		gone[n.origin] = outcome{journalpb.PathChange_KIND_DELETED, n.file.isDir}
		if n.file.hasNewName {
			gone[n.origin] = outcome{kind: journalpb.PathChange_KIND_MOVED_AWAY}
		}
	}
	var visit func(name string, n *node)
	visit = func(name string, n *node) {
		switch {
		case n.file.isNew:
			present[name] = outcome{journalpb.PathChange_KIND_CREATED, n.file.isDir}
		case n.origin == "" || (n.isMoved && n.origin != name):
			present[name] = outcome{kind: journalpb.PathChange_KIND_MOVED_HERE}
			gone[n.origin] = outcome{journalpb.PathChange_KIND_MOVED_AWAY, n.isMoved}
		case n.file.isWritten:
			present[name] = outcome{kind: journalpb.PathChange_KIND_CHANGED}
		}
		for base, child := range n.children {
			visit(path.Join(name, base), child)
		}
	}
	visit(".", &t.top)
	delete(gone, "")
	for name, before := range gone {
		now, isReplaced := present[name]
		takesFilesAlong := before.isDir && before.kind == journalpb.PathChange_KIND_MOVED_AWAY
		switch {
		case !isReplaced, takesFilesAlong && now.kind == journalpb.PathChange_KIND_CREATED:
			present[name] = before
		case now.kind == journalpb.PathChange_KIND_CREATED && !now.isDir: // Many programs save a file by a rename.
			present[name] = outcome{kind: journalpb.PathChange_KIND_CHANGED}
		}
	}
	return present
}

func (t *changeTree) changes() *journalpb.Changes {
	all, outcomes := &t.counted, t.outcomes()
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		o := outcomes[name]
		switch {
		case o.isDir:
		case o.kind == journalpb.PathChange_KIND_CREATED:
			all.Created++
		case o.kind == journalpb.PathChange_KIND_CHANGED:
			all.Changed++
		case o.kind == journalpb.PathChange_KIND_DELETED:
			all.Deleted++
		}
		all.Paths = append(all.Paths, &journalpb.PathChange{Path: []byte(name), Kind: o.kind})
	}
	return proto.CloneOf(all) // The tree can then be freed.
}

// shortenChanges leaves out the paths that a summary has no room for.
func shortenChanges(c *journalpb.Changes) {
	var listed []*journalpb.PathChange
	var size int
	below := string(c.GetMoreBelow())
	for _, p := range c.GetPaths() {
		size += len(p.GetPath())
		if len(listed) < maxPaths && size <= maxPathBytes {
			listed = append(listed, p)
			continue
		}
		below = cmp.Or(below, string(p.GetPath()))
		for !isWithin(string(p.GetPath()), below) {
			below = path.Dir(below)
		}
	}
	c.Paths, c.MoreBelow = listed, []byte(below)
}

func isWithin(name, dir string) bool {
	return dir == "." || name == dir || strings.HasPrefix(name, dir+"/")
}

// kindAt returns what some changes mean for a path, or the zero value. The move of a directory counts for any path in it.
func kindAt(c *journalpb.Changes, name string) (kind journalpb.PathChange_Kind) {
	for _, p := range c.GetPaths() {
		changed := string(p.GetPath())
		isMove := p.GetKind() == journalpb.PathChange_KIND_MOVED_HERE || p.GetKind() == journalpb.PathChange_KIND_MOVED_AWAY
		switch {
		case changed == name:
			return p.GetKind()
		case isMove && isWithin(name, changed):
			kind = p.GetKind()
		case isWithin(changed, name):
			kind = cmp.Or(kind, journalpb.PathChange_KIND_CHANGED)
		}
	}
	return kind
}
