package btrfs

import (
	"context"
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"waypoint/internal/sendstream"
)

// maxOutline bounds the bytes of memory that an outline takes.
const maxOutline = 16 * mib

// outline is a stream that says where files have changed, without their data.
//
// The kernel's own stream is slow for files that have room to grow into, such as the log of InnoDB. After a small
// write, it has the whole rest of a preallocated extent, or the whole hole at the end of a file, as zeros. So this
// package asks only for the places, and reads what is not a hole from the snapshot.
type outline struct {
	commands []sendstream.Command
	// files has, for the index of each command that stands for data, the path of its file in the snapshot.
	files map[int]string
}

// readOutline returns the outline of the difference between the snapshot at dir and the subvolume with the ID parent.
// It returns nil if the difference is too large for that, or if it cannot find a file.
func readOutline(ctx context.Context, dir string, parent uint64) (*outline, error) {
	tooLarge := errors.New("the outline is too large")
	var commands []sendstream.Command
	var size int
	err := kernelStream(ctx, dir, parent, false, func(c sendstream.Command) error {
		for _, a := range c.Attributes {
			size += len(a.Value) + 48 // with the attribute's share of slices
		}
		if size > maxOutline {
			return tooLarge
		}
		commands = append(commands, c.Clone())
		return nil
	})
	if errors.Is(err, tooLarge) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return newOutline(commands), nil
}

// newOutline finds the files of the commands. It returns nil if a file loses its path.
func newOutline(commands []sendstream.Command) *outline {
	moves := newMoves(commands)
	o := &outline{commands: commands, files: map[int]string{}}
	for i, c := range commands {
		if c.Kind != sendstream.CmdUpdateExtent {
			continue
		}
		file, isKept := moves.follow(c.Text(sendstream.AttrPath), i)
		if !isKept {
			return nil
		}
		o.files[i] = file
	}
	return o
}

// moves finds the files of a stream in its snapshot. A command has the path that its file has at that point of the
// stream, and later commands may rename the file or a directory above it.
type moves struct {
	commands []sendstream.Command
	// changes has the indexes of the commands that take a path away from what has it.
	changes map[string][]int
}

func newMoves(commands []sendstream.Command) *moves {
	changes := map[string][]int{}
	for i, c := range commands {
		if c.Kind == sendstream.CmdRename || c.Kind == sendstream.CmdUnlink {
			changes[c.Text(sendstream.AttrPath)] = append(changes[c.Text(sendstream.AttrPath)], i)
		}
		if c.Kind == sendstream.CmdRename {
			changes[c.Text(sendstream.AttrPathTo)] = append(changes[c.Text(sendstream.AttrPathTo)], i)
		}
	}
	return &moves{commands: commands, changes: changes}
}

// follow returns the last path of the file that has a path after the command with an index, unless it loses that path.
func (m *moves) follow(file string, after int) (last string, isKept bool) {
	for next := nextChange(m.changes, file, after); next >= 0; next = nextChange(m.changes, file, next) {
		change := m.commands[next]
		below, isMoved := strings.CutPrefix(file+"/", change.Text(sendstream.AttrPath)+"/")
		if change.Kind != sendstream.CmdRename || !isMoved {
			return "", false
		}
		file = path.Join(change.Text(sendstream.AttrPathTo), below)
	}
	return file, true
}

// nextChange returns the first index after the given one that changes a file's path, or -1.
func nextChange(changes map[string][]int, file string, after int) int {
	first := -1
	for ; file != "." && file != "/"; file = path.Dir(file) {
		indexes := changes[file]
		i, _ := slices.BinarySearch(indexes, after+1)
		if i < len(indexes) && (first < 0 || indexes[i] < first) {
			first = indexes[i]
		}
	}
	return first
}

// fill writes the stream with the data from the snapshot.
func (o *outline) fill(ctx context.Context, a *amender) (err error) {
	for i, c := range o.commands {
		if c.Kind == sendstream.CmdUpdateExtent && !hasLongPath(c) {
			err = inRoot(a.root, o.files[i], func(file *os.File) error { return a.fillExtent(ctx, c, file, o.files[i]) })
		} else {
			err = a.pass(ctx, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fillExtent writes the part of a file that a command stands for. The snapshot has the file at lastPath.
func (a *amender) fillExtent(ctx context.Context, c sendstream.Command, file *os.File, lastPath string) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	name, size, offset := c.Text(sendstream.AttrPath), uint64(info.Size()), c.Number(sendstream.AttrOffset)
	end := min(offset+c.Number(sendstream.AttrSize), size)
	for offset < size {
		// A hole is sent up to its end, even beyond that of the command. The kernel gives only the lower 32 bits of a
		// hole's size.
		data, err := nextData(file, offset, size)
		if err != nil {
			return err
		}
		if data > offset {
			if err := a.out.zeros(name, offset, data-offset); err != nil {
				return err
			}
		}
		if data >= end {
			break
		}
		length := int(min(end-data, sendstream.MaxData))
		a.buffer = slices.Grow(a.buffer[:0], length)
		piece := a.buffer[:length]
		if err := a.files.readAt(file, lastPath, piece, data); err != nil {
			return err
		}
		if err := a.out.write(sendstream.WriteCommand(name, data, piece)); err != nil {
			return err
		}
		offset = data + uint64(len(piece))
		if offset == end || ctx.Err() != nil {
			break
		}
	}
	return ctx.Err()
}
