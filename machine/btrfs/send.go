package btrfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"waypoint/errs"
	"waypoint/internal/sendstream"
	"waypoint/internal/task"
)

// blockSize is the smallest hole that a file can have.
const blockSize = 4096

// Send writes the difference between the snapshot name and its parent to w, or all files if parent is empty. The parent
// may be any snapshot of the volume that the receiver has. Runs of zeros take no room in the stream.
//
// It fails with errs.Conflict if a path is too long, and with errs.Invalid if only all files can be sent.
func (v *Volume) Send(ctx context.Context, name, parent string, w io.Writer) error {
	return v.send(ctx, name, parent, false, w)
}

// SendWithoutClones is like Send, but the stream also has the data that a file shares with another one. A receiver
// cannot always share that data, as when only one of its two files has checksums.
func (v *Volume) SendWithoutClones(ctx context.Context, name, parent string, w io.Writer) error {
	return v.send(ctx, name, parent, true, w)
}

func errNeedsAllFiles(cause error) error {
	return errs.New(errs.Invalid, "the difference cannot be sent: %w", cause)
}

func (v *Volume) send(ctx context.Context, name, parent string, withoutClones bool, w io.Writer) error {
	defer v.store.watchdog.begin()()
	if err := v.check(name); err != nil {
		return err
	}
	if err := v.ApplyLog(); err != nil {
		return err
	}
	root, err := os.OpenRoot(v.SnapshotPath(name))
	if err != nil {
		return fmt.Errorf("send the snapshot %s: %w", name, err)
	}
	defer root.Close()
	snapshot, err := v.describeSnapshot(name)
	if err != nil {
		return fmt.Errorf("send the snapshot %s: %w", name, err)
	}
	out := &amender{
		root: root, own: snapshot.kernelIdentity(), files: salvager{v, snapshot.subvolume},
		identities: identities{}, withoutClones: withoutClones, out: &holeWriter{stream: sendstream.NewWriter(w)},
	}
	out.identities.add(snapshot)
	if err := v.writeStream(ctx, parent, out); err != nil {
		return fmt.Errorf("send the snapshot %s: %w", name, v.explainLongPath(ctx, name, parent, err))
	}
	v.store.torn.noteSent(snapshot.subvolume)
	return nil
}

func (v *Volume) writeStream(ctx context.Context, parent string, out *amender) error {
	path := out.root.Name()
	pass := func(c sendstream.Command) error { return out.pass(ctx, c) }
	if parent == "" {
		return kernelStream(ctx, path, 0, true, pass)
	}
	if err := v.check(parent); err != nil {
		return err
	}
	older, err := v.describeSnapshot(parent)
	if err != nil {
		return err
	}
	if err := checkNoTwins(v, filepath.Base(path), parent); err != nil {
		return err
	}
	out.parent = older.id
	out.identities.add(older)
	out.parentRoot, err = os.OpenRoot(v.SnapshotPath(parent))
	if err != nil {
		return err
	}
	defer out.parentRoot.Close()
	outline, err := readOutline(ctx, path, older.id)
	if err != nil {
		return err
	}
	if outline == nil {
		// The kernel's own reads are quicker, but end at a torn block. That counts as an error for the next attempt.
		failures, err := v.store.Errors()
		if err != nil {
			return err
		}
		return kernelStream(ctx, path, older.id, failures == 0, pass)
	}
	out.outline = outline.commands
	return outline.fill(ctx, out)
}

// kernelStream visits the commands that the kernel sends for the snapshot at path. See sendSnapshot.
func kernelStream(ctx context.Context, path string, parent uint64, withData bool, visit func(sendstream.Command) error) error {
	r, w, err := sendPipe()
	if err != nil {
		return err
	}
	// The kernel stops when nobody can read the pipe.
	stop := context.AfterFunc(ctx, func() { r.Close() })
	defer stop()
	var sendError error
	var sender task.WaitGroup
	sender.Go(func() {
		defer w.Close()
		sendError = inDir(path, func(dir *os.File) error { return sendSnapshot(dir, parent, withData, w) })
	})
	err = sendstream.Read(r, visit)
	r.Close()
	sender.Wait()
	switch {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case sendError != nil && (err == nil || errors.Is(err, io.ErrUnexpectedEOF)):
		return sendError
	}
	return err
}

// holeWriter writes a stream in which each run of zeros is one command that makes a hole.
type holeWriter struct {
	stream *sendstream.Writer
	// The run that has not been written yet is in the file path, from start to end.
	path       string
	start, end uint64
}

func (h *holeWriter) write(c sendstream.Command) error {
	data := c.Get(sendstream.AttrData)
	if c.Kind == sendstream.CmdWrite && len(data) >= blockSize && isZero(data) {
		return h.zeros(c.Text(sendstream.AttrPath), c.Number(sendstream.AttrOffset), uint64(len(data)))
	}
	if err := h.endRun(); err != nil {
		return err
	}
	return h.stream.Write(c)
}

func isZero(data []byte) bool {
	return len(data) == 0 || data[0] == 0 && bytes.Equal(data[1:], data[:len(data)-1])
}

// zeros has the effect of a command that writes zeros.
func (h *holeWriter) zeros(path string, offset, size uint64) error {
	continuesRun := path == h.path && h.start <= offset && offset <= h.end
	if !continuesRun {
		if err := h.endRun(); err != nil {
			return err
		}
		h.path, h.start = path, offset
	}
	h.end = max(h.end, offset+size)
	return nil
}

func (h *holeWriter) endRun() error {
	path, start, end := h.path, h.start, h.end
	h.path, h.start, h.end = "", 0, 0
	if start == end {
		return nil
	}
	// A hole does not make a file longer, as the writes would have.
	if err := h.stream.Write(sendstream.WriteCommand(path, end-1, []byte{0})); err != nil {
		return err
	}
	return h.stream.Write(sendstream.HoleCommand(path, start, end-start))
}
