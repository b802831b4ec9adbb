package btrfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"waypoint/internal/headtail"
	"waypoint/internal/sendstream"
)

// maxComplaint bounds what is kept of the output of "btrfs receive".
const maxComplaint = 800

// receiveProgram is a run of "btrfs receive".
//
// That program trusts its input, takes a stream that is cut off for a whole one, and does not sync. So it runs in a
// chroot and writes to a subvolume of unfinished work, and the result is a snapshot of that subvolume.
type receiveProgram struct {
	volume     *Volume
	unfinished string // the name of the subvolume that the program makes
	standIn    string // the path of the stand-in for the parent, if there is one

	process *exec.Cmd // nil until the program has started
	output  *headtail.Buffer
	out     *sendstream.Writer

	openPath   string // the path under which the program has opened a file for writing
	hasRenamed bool   // whether that path may lead to another file by now
}

// start starts the program for a stream. The parent is nil if the stream has all files.
func (p *receiveProgram) start(ctx context.Context, parent *namedSnapshot) error {
	if parent != nil && parent.original != parent.identity() {
		if err := p.makeStandIn(parent); err != nil {
			return err
		}
	}
	// With -m, the program keeps no descriptor of a directory outside of its chroot.
	dir := p.volume.snapshots()
	process := exec.CommandContext(ctx, p.volume.store.receiver, "--quiet", "receive", "-e", "--chroot", "-m", dir, dir)
	p.output = headtail.New(maxComplaint)
	process.Stderr = p.output
	input, err := process.StdinPipe()
	if err != nil {
		return err
	}
	if err := process.Start(); err != nil {
		return err
	}
	p.process = process
	p.out = sendstream.NewWriter(input)
	return nil
}

// makeStandIn lets the program find a parent that it has not received itself.
func (p *receiveProgram) makeStandIn(parent *namedSnapshot) error {
	p.standIn = p.volume.SnapshotPath(unfinishedName())
	if err := p.volume.store.snapshot(p.volume.SnapshotPath(parent.name), p.standIn, false); err != nil {
		return err
	}
	return inDir(p.standIn, func(dir *os.File) error { return setReceived(dir, parent.identity()) })
}

// write passes a command to the program.
func (p *receiveProgram) write(c sendstream.Command) error {
	if c.Kind == sendstream.CmdSubvolume || c.Kind == sendstream.CmdSnapshot {
		c = c.With(sendstream.AttrPath, []byte(p.unfinished))
	}
	return p.out.Write(p.reopening(c))
}

// reopening returns a command for which the program opens the right file. The program keeps the file of the last write
// open, and uses it for the next write to the same path, even if another file has got that path meanwhile. Another
// spelling of the path makes it look again.
func (p *receiveProgram) reopening(c sendstream.Command) sendstream.Command {
	switch c.Kind {
	case sendstream.CmdRename, sendstream.CmdUnlink:
		p.hasRenamed = true
	case sendstream.CmdWrite, sendstream.CmdClone, sendstream.CmdFallocate:
		if p.hasRenamed && c.Text(sendstream.AttrPath) == p.openPath {
			c = c.With(sendstream.AttrPath, []byte("./"+p.openPath))
		}
		p.openPath = c.Text(sendstream.AttrPath)
		p.hasRenamed = false
	}
	return c
}

// finish waits for the program, and makes the snapshot name from its work. failure says why the program has not got the
// whole stream, or is nil.
func (p *receiveProgram) finish(ctx context.Context, name string, failure error) error {
	if p.process == nil {
		return failure
	}
	if failure != nil {
		// If its input were closed instead, the program would mark what it has as received.
		_ = p.process.Process.Kill()
	}
	exit := p.process.Wait()
	hasFailed := errors.Is(failure, syscall.EPIPE) || failure == nil && exit != nil
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case hasFailed:
		p.volume.store.makeRoomForMetadata()
		return fmt.Errorf("btrfs receive: %s", cmp.Or(complaint(p.output), errors.Join(exit, failure).Error()))
	case failure != nil:
		return failure
	}
	return p.volume.store.snapshot(p.volume.SnapshotPath(p.unfinished), p.volume.SnapshotPath(name), true)
}

// cleanUp removes the program's unfinished work.
func (p *receiveProgram) cleanUp() {
	if p.process != nil {
		p.volume.store.discard(p.volume.SnapshotPath(p.unfinished))
	}
	if p.standIn != "" {
		p.volume.store.discard(p.standIn)
	}
}

// complaint returns the program's errors as one line of valid UTF-8.
func complaint(output *headtail.Buffer) string {
	data, _ := output.Bytes(maxComplaint)
	_, text, _ := strings.Cut(string(data), "ERROR: ")
	return strings.ToValidUTF8(strings.Join(strings.Fields(text), " "), "?")
}
