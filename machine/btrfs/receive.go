package btrfs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"

	"waypoint/errs"
	"waypoint/internal/sendstream"
)

const (
	// A large stream is refused when the store has less left than a third of its reserve, or than receiveReserve. That
	// is checked after each receiveCheck bytes. So a copy does not take the last room from the apps of this machine, and
	// a small round, which may delete files, always gets its chance.
	receiveReserve = 32 * mib
	receiveCheck   = 8 * mib
	// maxHeld is the size of the largest stream that is held in memory, and applied to the volume's working copy.
	maxHeld = 4 * mib
)

// Receive makes the snapshot name from what Send wrote, and returns when it is durable. After an error or a power cut,
// the snapshot is whole or missing. To receive a snapshot again does nothing.
//
// It fails with errs.NotFound if the volume lacks the stream's parent, with errs.Exhausted if the store is nearly
// full, with errs.Conflict if an extended attribute or a link's target is too large for the store, and with errs.Invalid
// if the stream is damaged. It cannot interrupt a read of r.
func (v *Volume) Receive(ctx context.Context, name string, r io.Reader) error {
	defer v.store.watchdog.begin()()
	if err := v.check(name); err != nil {
		return err
	}
	if err := v.prepare(); err != nil {
		return err
	}
	if err := v.ApplyLog(); err != nil {
		return err
	}
	if err := newReception(v, name).run(ctx, r); err != nil {
		return fmt.Errorf("receive the snapshot %s: %w", name, err)
	}
	return nil
}

func errDamaged(why string) error { return errs.New(errs.Invalid, "the stream is damaged: %s", why) }

// reception checks a stream. It applies a small difference to the volume's working copy, and passes every
// other stream to "btrfs receive".
type reception struct {
	volume  *Volume
	name    string
	program *receiveProgram

	checker    sendstream.Checker
	values     valueChecker
	isRepeated bool // whether the volume has the snapshot already
	identity   uuid
	parent     *namedSnapshot // nil if the stream has all files
	topACL     []byte         // the default ACL that the top directory gets at the end, or nil

	held      []sendstream.Command // the stream so far, until the program starts
	heldRoom  uint64               // the bytes that it takes
	unchecked uint64               // the bytes since the store's room was checked
}

func newReception(v *Volume, name string) *reception {
	return &reception{volume: v, name: name, program: &receiveProgram{volume: v, unfinished: unfinishedName()}}
}

func (in *reception) run(ctx context.Context, r io.Reader) error {
	defer in.program.cleanUp()
	err := sendstream.Read(r, func(c sendstream.Command) error { return in.pass(ctx, c) })
	if err == nil && in.held != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		refusal := in.volume.applyToWorkingCopy(in.parent, in.name, in.identity, bytes.NewReader(sendstream.Encode(in.held...)))
		if refusal == nil {
			return nil
		}
		in.volume.store.cfg.Logger.Debug(`leaving a stream to "btrfs receive"`, "reason", refusal)
		err = in.startProgram(ctx)
	}
	return in.program.finish(ctx, in.name, err)
}

// pass checks a command, and holds it or passes it to the program.
func (in *reception) pass(ctx context.Context, c sendstream.Command) error {
	if err := in.checker.Check(c); err != nil {
		return err
	}
	if c.Kind == sendstream.CmdSubvolume || c.Kind == sendstream.CmdSnapshot {
		if err := in.begin(c); err != nil {
			return err
		}
	}
	if in.isRepeated {
		return nil
	}
	if mayPass, err := in.values.check(in.volume.store, c); !mayPass {
		return err
	}
	if in.program.process != nil {
		return in.adapt(c)
	}
	in.held = append(in.held, c.Clone())
	in.heldRoom += roomFor(c)
	if in.parent != nil && in.heldRoom <= in.volume.store.maxHeld {
		return nil
	}
	return in.startProgram(ctx)
}

// adapt passes a command to the program, with the corrections that the program needs.
func (in *reception) adapt(c sendstream.Command) error {
	switch c.Kind {
	case sendstream.CmdSubvolume, sendstream.CmdSnapshot:
		if err := in.write(c); err != nil {
			return err
		}
		return in.suspendTopACL()
	case sendstream.CmdSetXattr, sendstream.CmdRemoveXattr:
		if c.Text(sendstream.AttrXattrName) == sendstream.CompressionXattr {
			return nil
		}
		if in.deferTopACL(c) {
			return nil
		}
		if err := in.clearLargeAttribute(c); err != nil {
			return err
		}
	case sendstream.CmdEnd:
		if err := in.restoreTopACL(); err != nil {
			return err
		}
	case sendstream.CmdFallocate:
		if !in.volume.store.punchesHoles {
			return in.writeZeros(c.Text(sendstream.AttrPath), c.Number(sendstream.AttrOffset), c.Number(sendstream.AttrSize))
		}
	}
	return in.write(c)
}

// begin takes the first command, which names the snapshot and its parent.
func (in *reception) begin(c sendstream.Command) error {
	in.identity = c.UUID(sendstream.AttrUUID)
	existing, err := in.volume.describeSnapshot(in.name)
	if err == nil {
		in.isRepeated = existing.identity() == in.identity
		if !in.isRepeated {
			return fmt.Errorf("another snapshot has its name: %w", fs.ErrExist)
		}
		return nil
	}
	if c.Kind == sendstream.CmdSnapshot {
		return in.findParent(c.UUID(sendstream.AttrCloneUUID))
	}
	return nil
}

// findParent looks for the parent among the volume's snapshots.
func (in *reception) findParent(identity uuid) error {
	all, err := in.volume.snapshotsByIdentity()
	if err != nil {
		return err
	}
	in.parent = all[identity]
	if in.parent == nil {
		return errs.New(errs.NotFound, "this machine lacks the snapshot to which the stream is the difference")
	}
	in.topACL, err = getAttribute(in.volume.SnapshotPath(in.parent.name), sendstream.DefaultACLXattr)
	return err
}

// writeZeros stands in for the command that makes a hole, which an old program does not know.
func (in *reception) writeZeros(path string, offset, size uint64) error {
	zeros := make([]byte, sendstream.MaxData)
	for done := uint64(0); done < size; done += sendstream.MaxData {
		if err := in.write(sendstream.WriteCommand(path, offset+done, zeros[:min(size-done, sendstream.MaxData)])); err != nil {
			return err
		}
	}
	return nil
}

// write passes a command to the program.
func (in *reception) write(c sendstream.Command) error {
	in.unchecked += roomFor(c)
	if in.unchecked >= receiveCheck {
		in.unchecked = 0
		if err := in.checkRoom(); err != nil {
			return err
		}
	}
	return in.program.write(c)
}

// roomFor guesses how many bytes a command takes, in memory and in the store.
func roomFor(c sendstream.Command) uint64 {
	room := uint64(256)
	for _, a := range c.Attributes {
		room += uint64(len(a.Value))
	}
	return room
}

// startProgram starts "btrfs receive", and passes it the commands that were held.
func (in *reception) startProgram(ctx context.Context) error {
	held := in.held
	in.held = nil
	if err := in.program.start(ctx, in.parent); err != nil {
		return err
	}
	for _, c := range held {
		if err := in.adapt(c); err != nil {
			return err
		}
	}
	return nil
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
	return errs.New(errs.Exhausted, "the volume storage in %s is full, apart from its reserve: make room on its disk", store.cfg.Dir)
}
