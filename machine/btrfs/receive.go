package btrfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/headtail"
)

const (
	// A large stream is refused when the store has less left than a third of its reserve, or than receiveReserve. That
	// is checked after each receiveCheck bytes. So a copy does not take the last room from the apps of this machine, and
	// a small round, which may delete files, always gets its chance.
	receiveReserve = 32 * mib
	receiveCheck   = 8 * mib
	// maxComplaint bounds what is kept of the output of "btrfs receive".
	maxComplaint = 800
)

// Receive makes the snapshot name from what Send wrote, and returns when it is durable. After an error or a power cut,
// the snapshot is whole or missing. To receive a snapshot again does nothing.
//
// It fails with errs.NotFound if the volume lacks the stream's parent, with errs.Exhausted if the store is nearly
// full, and with errs.Invalid if the stream is damaged. It cannot interrupt a read of r.
func (v *Volume) Receive(ctx context.Context, name string, r io.Reader) error {
	defer v.store.watchdog.begin()()
	if err := v.check(name); err != nil {
		return err
	}
	if err := v.prepare(); err != nil {
		return err
	}
	in := &reception{volume: v, name: name, unfinished: unfinishedName()}
	defer in.cleanUp()
	if err := in.run(ctx, r); err != nil {
		return fmt.Errorf("receive the snapshot %s: %w", name, err)
	}
	return nil
}

// reception checks a stream, and passes it to "btrfs receive".
//
// That program trusts its input, takes a stream that is cut off for a whole one, and does not sync. So it runs in a
// chroot and writes to a subvolume of unfinished work, and the result is a snapshot of that subvolume.
type reception struct {
	volume     *Volume
	name       string
	unfinished string // the name of the subvolume that the program makes
	standIn    string // the path of the stand-in for the parent, if there is one

	out              *streamWriter
	hasBegun         bool
	isRepeated       bool // whether the volume has the snapshot already
	identity, parent uuid
	unchecked        uint64 // the bytes since the store's room was checked
	topACL           []byte // the default ACL that the top directory gets at the end, or nil

	openPath   string // the path under which the program has opened a file for writing
	hasRenamed bool   // whether that path may lead to another file by now
}

func (in *reception) run(ctx context.Context, r io.Reader) error {
	// With -m, the program keeps no descriptor of a directory outside of its chroot.
	dir := in.volume.snapshots()
	program := exec.CommandContext(ctx, in.volume.store.receiver,
		"--quiet", "receive", "-e", "--chroot", "-m", dir, dir)
	output := headtail.New(maxComplaint)
	program.Stderr = output
	input, err := program.StdinPipe()
	if err != nil {
		return err
	}
	if err := program.Start(); err != nil {
		return err
	}
	in.out = newStreamWriter(input)
	err = readStream(r, in.pass)
	if err != nil || in.isRepeated {
		// If its input were closed instead, the program would mark what it has as received.
		_ = program.Process.Kill()
	}
	exit := program.Wait()
	hasFailed := errors.Is(err, syscall.EPIPE) || err == nil && exit != nil
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case in.isRepeated:
		return err
	case hasFailed:
		in.volume.store.makeRoomForMetadata()
		return fmt.Errorf("btrfs receive: %s", cmp.Or(complaint(output), errors.Join(exit, err).Error()))
	case err != nil:
		return err
	}
	return in.volume.store.snapshot(in.volume.SnapshotPath(in.unfinished), in.volume.SnapshotPath(in.name), true)
}

// pass checks a command and passes it on.
func (in *reception) pass(c command) error {
	begins := c.kind == cmdSubvolume || c.kind == cmdSnapshot
	if begins == in.hasBegun {
		return errDamaged("it must have exactly one snapshot")
	}
	if begins {
		in.hasBegun = true
		return in.begin(c)
	}
	if in.isRepeated {
		return nil
	}
	for _, path := range []string{c.text(attrPath), c.text(attrPathTo)} {
		if slices.Contains(strings.Split(path, "/"), "..") {
			return errDamaged("a path leads out of the snapshot")
		}
	}
	switch c.kind {
	case cmdSetXattr, cmdRemoveXattr:
		// Each store decides for itself how it compresses.
		if c.text(attrXattrName) == compressionAttribute {
			return nil
		}
		if in.deferTopACL(c) {
			return nil
		}
	case cmdEnd:
		if err := in.restoreTopACL(); err != nil {
			return err
		}
	case cmdClone:
		source := c.uuid(attrCloneUUID)
		if source != in.identity && source != in.parent {
			return errDamaged("it takes data from another snapshot than its parent")
		}
	case cmdFallocate:
		return in.passHole(c)
	case cmdUpdateExtent:
		return errDamaged("it lacks the data of a file")
	}
	if c.kind > cmdFallocate {
		return errDamaged("a command is unknown")
	}
	return in.write(c)
}

// begin passes on the first command, which names the snapshot and its parent.
func (in *reception) begin(c command) error {
	in.identity = c.uuid(attrUUID)
	in.parent = in.identity
	existing, err := withDir(in.volume.SnapshotPath(in.name), describe)
	if err == nil {
		in.isRepeated = existing.identity() == in.identity
		if !in.isRepeated {
			return fmt.Errorf("another snapshot has its name: %w", fs.ErrExist)
		}
		return nil
	}
	if c.kind == cmdSnapshot {
		in.parent = c.uuid(attrCloneUUID)
		if err := in.findParent(); err != nil {
			return err
		}
	}
	if err := in.write(c.with(attrPath, []byte(in.unfinished))); err != nil {
		return err
	}
	return in.suspendTopACL()
}

// findParent makes sure that the program will find the parent among the volume's snapshots.
func (in *reception) findParent() error {
	names, err := in.volume.Snapshots()
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		path := in.volume.SnapshotPath(name)
		candidate, err := withDir(path, describe)
		if err != nil || candidate.identity() != in.parent {
			continue
		}
		in.topACL, err = defaultACL(path)
		if err != nil {
			return err
		}
		if candidate.original == in.parent {
			return nil
		}
		// This machine took the parent itself, when it was the writer. Older programs look for the data that files
		// share with a parent only in received snapshots, so they get a stand-in that is marked as one.
		in.standIn = in.volume.SnapshotPath(unfinishedName())
		if err := in.volume.store.snapshot(path, in.standIn, false); err != nil {
			return err
		}
		return inDir(in.standIn, func(dir *os.File) error { return setReceived(dir, in.parent) })
	}
	return errs.New(errs.NotFound, "this machine lacks the snapshot to which the stream is the difference")
}

// passHole passes on a command that makes a hole. An old program gets zeros instead.
func (in *reception) passHole(c command) error {
	if c.number(attrFallocateMode) != punchHole {
		return errDamaged("it allocates space")
	}
	if in.volume.store.punchesHoles {
		return in.write(c)
	}
	zeros := make([]byte, maxData)
	offset, size := c.number(attrOffset), c.number(attrSize)
	for done := uint64(0); done < size; done += maxData {
		piece := zeros[:min(size-done, maxData)]
		if err := in.write(writeCommand(c.text(attrPath), offset+done, piece)); err != nil {
			return err
		}
	}
	return nil
}

func (in *reception) write(c command) error {
	in.unchecked += uint64(len(c.get(attrData))) + 256 // a guess at the metadata
	if in.unchecked >= receiveCheck {
		in.unchecked = 0
		if err := in.checkRoom(); err != nil {
			return err
		}
	}
	return in.out.write(in.reopening(c))
}

func (in *reception) checkRoom() error {
	store := in.volume.store
	hasRoom := func() bool {
		room := store.Room()
		return room.Free >= max(room.Reserve/3, receiveReserve)
	}
	// What waits in the page cache may take much less room once it is compressed.
	if hasRoom() || (syncAll(store.top) == nil && hasRoom()) {
		return nil
	}
	return errs.New(errs.Exhausted, "the store in %s is full, apart from its reserve: make room on its disk", store.cfg.Dir)
}

// reopening returns a command for which the program opens the right file. The program keeps the file of the last write
// open, and uses it for the next write to the same path, even if another file has got that path meanwhile. Another
// spelling of the path makes it look again.
func (in *reception) reopening(c command) command {
	switch c.kind {
	case cmdRename, cmdUnlink:
		in.hasRenamed = true
	case cmdWrite, cmdClone, cmdFallocate:
		if in.hasRenamed && c.text(attrPath) == in.openPath {
			c = c.with(attrPath, []byte("./"+in.openPath))
		}
		in.openPath = c.text(attrPath)
		in.hasRenamed = false
	}
	return c
}

func (in *reception) cleanUp() {
	store := in.volume.store
	err := store.remove(in.volume.SnapshotPath(in.unfinished))
	if in.standIn != "" {
		err = errors.Join(err, store.remove(in.standIn))
	}
	if err != nil {
		store.cfg.Logger.Warn("unfinished work stays until the next start", "error", err)
	}
}

// complaint returns the program's errors as one line of valid UTF-8.
func complaint(output *headtail.Buffer) string {
	data, _ := output.Bytes(maxComplaint)
	_, text, _ := strings.Cut(string(data), "ERROR: ")
	return strings.ToValidUTF8(strings.Join(strings.Fields(text), " "), "?")
}
