package btrfs

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"waypoint/internal/sendstream"
	"waypoint/internal/task"
	"waypoint/machine/btrfs/roundlog"
)

const (
	// maxLog is how many bytes of streams the log may hold. It is applied early whenever it has got a quarter of that.
	maxLog = 64 * mib
	// maxInline is the size of the largest extended attribute or target of a link that every store can hold.
	maxInline = 3 << 10
)

// errNotForLog means that a stream must be applied before it counts as stored.
var errNotForLog = errors.New("the stream is not for the log")

// Append is like Receive, but a small difference is only checked and appended to the store's log. It then counts as a
// snapshot, although SnapshotPath has its files only after ApplyLog.
//
// Calls with the same batch, unless that is empty, share one append if all have begun before the first stream ends. A
// power cut keeps all of their logged snapshots or none.
func (v *Volume) Append(ctx context.Context, name, batch string, r io.Reader) error {
	defer v.store.watchdog.begin()()
	if err := v.check(name); err != nil {
		return err
	}
	member := v.store.log.Join(batch)
	defer member.Leave()
	var head bytes.Buffer
	in := bufio.NewReader(io.TeeReader(r, &head))
	record, err := v.readRecord(name, in)
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = v.appendRecord(member, record, head.Bytes()[:head.Len()-in.Buffered()])
	}
	if errors.Is(err, errNotForLog) {
		member.Leave()
		return v.Receive(ctx, name, io.MultiReader(&head, r))
	}
	if err != nil {
		return fmt.Errorf("receive the snapshot %s: %w", name, err)
	}
	return nil
}

// readRecord reads and checks a whole stream, or stops with errNotForLog.
func (v *Volume) readRecord(name string, r io.Reader) (roundlog.Record, error) {
	record := roundlog.Record{Volume: v.id, Name: name}
	var checker sendstream.Checker
	var size, cloned uint64
	err := sendstream.Read(r, func(c sendstream.Command) error {
		if err := checker.Check(c); err != nil {
			return err
		}
		if c.Kind == sendstream.CmdSnapshot {
			record.Identity = c.UUID(sendstream.AttrUUID)
			record.Parent = c.UUID(sendstream.AttrCloneUUID)
		}
		size += roomFor(c)
		// Where two files cannot share data, a clone takes room twice: saved aside, and in its file.
		cloned += min(c.Number(sendstream.AttrCloneSize), 1<<40)
		// Only the attempt shows whether this store can hold a long value.
		inline := max(len(c.Get(sendstream.AttrXattrData)), len(c.Get(sendstream.AttrPathLink)))
		if c.Kind == sendstream.CmdSubvolume || size > v.store.maxHeld || inline > maxInline {
			return errNotForLog
		}
		return nil
	})
	record.Room = 2 * (size + cloned) // Metadata is kept twice.
	return record, err
}

// appendRecord appends a checked stream to the log, or fails with errNotForLog.
func (v *Volume) appendRecord(member *roundlog.Member, record roundlog.Record, stream []byte) error {
	store, b := v.store, v.backlog()
	room := store.Room()
	hasRoom := room.Free >= room.Reserve+record.Room && !isReadOnly(store.top)
	if !hasRoom || store.log.Held().Bytes+uint64(len(stream)) > maxLog {
		return errNotForLog
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure != nil || !v.isNewName(b, record.Name) || !v.hasIdentity(b, record.Parent) {
		return errNotForLog // Receive knows what to do, or what to say.
	}
	if !b.hasWatermark {
		if err := v.setWatermark(store.log.Sequence()); err != nil {
			return errNotForLog
		}
		b.hasWatermark = true
	}
	record.Deleted = b.unlogged
	entry, err := member.Append(record, stream)
	if err != nil {
		store.log.warning.Do(func() { store.cfg.Logger.Warn("rounds are slow, because the volume storage's log fails", "error", err) })
		b.strayUpTo = store.log.Sequence()
		return errNotForLog
	}
	b.entries = append(b.entries, entry)
	b.unlogged = nil
	task.Wake(store.log.appended)
	if store.log.fresh.Add(int64(len(stream))) > maxLog/4 {
		task.Wake(store.log.filled)
	}
	return nil
}

// isNewName reports whether no snapshot has a name, not even a deleted one that is still there. The caller holds b.mu.
func (v *Volume) isNewName(b *backlog, name string) bool {
	_, err := os.Lstat(v.SnapshotPath(name))
	isLogged := slices.ContainsFunc(b.entries, func(e *roundlog.Entry) bool { return e.Name == name })
	return errors.Is(err, fs.ErrNotExist) && !isLogged && !b.deleted[name]
}

// hasIdentity reports whether a snapshot that is not deleted has an identity. The caller holds b.mu.
func (v *Volume) hasIdentity(b *backlog, identity uuid) bool {
	for _, e := range slices.Backward(b.entries) {
		if e.Identity == identity && !b.deleted[e.Name] {
			return true
		}
	}
	all, err := v.snapshotsByIdentity()
	return err == nil && all[identity] != nil && !b.deleted[all[identity].name]
}
