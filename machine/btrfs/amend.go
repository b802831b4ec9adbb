package btrfs

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"waypoint/internal/sendstream"
)

// amender passes on the kernel's stream for a snapshot, with corrections that it reads from that snapshot.
type amender struct {
	root       *os.Root // the snapshot
	own        uuid     // what the kernel calls the snapshot
	parent     uint64   // the ID of the parent, or 0
	parentRoot *os.Root // nil without a parent
	// outline has all commands of the stream, if they fit into memory.
	outline       []sendstream.Command
	identities    identities // of the snapshot and its parent
	files         salvager
	buffer        []byte // for the data of one command
	withoutClones bool
	out           *holeWriter

	// moves has the commands of the whole stream that take a path away. It is nil until a file has to be found.
	moves   *moves
	passed  moveCounter
	chowned string // the path of the last command, if that has changed an owner
}

func (a *amender) pass(ctx context.Context, c sendstream.Command) error {
	if hasLongPath(c) {
		return syscall.ENAMETOOLONG
	}
	// A change of the owner clears the setuid and setgid bits, but the kernel sends a mode only if that has changed.
	if a.chowned != "" && c.Kind != sendstream.CmdChmod {
		if err := a.restoreMode(ctx, a.chowned); err != nil {
			return err
		}
	}
	a.chowned = ""
	a.passed.count(c)
	switch {
	case c.Kind == sendstream.CmdChown && a.parent != 0:
		a.chowned = c.Text(sendstream.AttrPath)
	case c.Kind == sendstream.CmdClone:
		return a.passClone(ctx, c)
	case c.Kind == sendstream.CmdUpdateExtent:
		return a.replaceByData(ctx, c)
	}
	return a.out.write(a.identities.translate(c))
}

func (a *amender) passClone(ctx context.Context, c sendstream.Command) error {
	mayClone := !a.withoutClones
	if mayClone && c.UUID(sendstream.AttrCloneUUID) != a.own {
		var err error
		mayClone, err = a.isWrittenInBoth(ctx, c)
		if err != nil {
			return err
		}
	}
	if !mayClone {
		return a.replaceByData(ctx, c.With(sendstream.AttrSize, c.Get(sendstream.AttrCloneSize)))
	}
	return a.out.write(a.identities.translate(c))
}

// isWrittenInBoth reports whether the blocks of a clone from the parent have data in both snapshots.
//
// A write that begins before a snapshot and ends after it fills a preallocated block in place. That snapshot still reads
// zeros there, and the next one reads the data. The kernel sees only that they share the block, and sends a clone.
func (a *amender) isWrittenInBoth(ctx context.Context, c sendstream.Command) (bool, error) {
	isWritten, err := hasData(a.parentRoot, c.Text(sendstream.AttrClonePath), c.Number(sendstream.AttrCloneOffset))
	if !isWritten || err != nil {
		return false, err
	}
	name, err := a.find(ctx, c.Text(sendstream.AttrPath))
	if err != nil {
		return false, err
	}
	return hasData(a.root, name, c.Number(sendstream.AttrOffset))
}

// hasData reports whether a file has neither a hole nor only preallocated room at an offset.
func hasData(root *os.Root, name string, offset uint64) (has bool, err error) {
	err = inRoot(root, name, func(file *os.File) error {
		next, err := nextData(file, offset, offset+1)
		has = next == offset
		return err
	})
	return has, err
}

func (a *amender) restoreMode(ctx context.Context, path string) error {
	name, err := a.find(ctx, path)
	if err != nil {
		return err
	}
	info, err := a.root.Lstat(name)
	if err != nil || info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) == 0 {
		return err
	}
	mode := binary.LittleEndian.AppendUint64(nil, uint64(inodeOf(info).permissions))
	return a.out.write(sendstream.Command{Kind: sendstream.CmdChmod}.With(sendstream.AttrPath, []byte(path)).With(sendstream.AttrMode, mode))
}

// replaceByData writes the data of which a command has only the place.
func (a *amender) replaceByData(ctx context.Context, c sendstream.Command) error {
	name, err := a.find(ctx, c.Text(sendstream.AttrPath))
	if err != nil {
		return err
	}
	return inRoot(a.root, name, func(file *os.File) error { return a.fillExtent(ctx, c, file, name) })
}

// find returns where the snapshot has the file that has a path at this point of the stream.
func (a *amender) find(ctx context.Context, path string) (string, error) {
	if a.moves == nil {
		if err := a.readMoves(ctx); err != nil {
			return "", err
		}
	}
	name, isKept := a.moves.follow(path, a.passed.total-1)
	if !isKept {
		return "", errNeedsAllFiles(fmt.Errorf("the file %q loses its path", path))
	}
	return cmp.Or(name, "."), nil
}

func (a *amender) readMoves(ctx context.Context) error {
	var commands []sendstream.Command
	var counter moveCounter
	collect := func(c sendstream.Command) error {
		if counter.count(c) {
			commands = append(commands, c.Clone())
		}
		return nil
	}
	for _, c := range a.outline {
		_ = collect(c) // It does not fail.
	}
	if a.outline == nil {
		if err := kernelStream(ctx, a.root.Name(), a.parent, false, collect); err != nil {
			return err
		}
	}
	a.moves = newMoves(commands)
	return nil
}

// moveCounter counts the commands that take a path away. It leaves out the rename that gives a new file its first
// name, so that a million new files take no memory.
type moveCounter struct {
	total int
	made  string // the path of the last command, if that has made a regular file
}

// count reports whether the next command of a stream counts.
func (m *moveCounter) count(c sendstream.Command) bool {
	counts := c.Kind == sendstream.CmdUnlink || c.Kind == sendstream.CmdRename && c.Text(sendstream.AttrPath) != m.made
	if counts {
		m.total++
	}
	m.made = ""
	if c.Kind == sendstream.CmdMakeFile {
		m.made = c.Text(sendstream.AttrPath)
	}
	return counts
}
