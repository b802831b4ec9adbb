package copies

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// This file compares a round between the writer and a copy. That finds what checksums cannot: a fault in sending or
// receiving, and damage in a file for which an app has switched checksums off.
//
// The writer's files count, because the apps have used them. A majority would prove nothing, since all copies were made
// from the same streams. So the copy is rebuilt, but keeps what it had until a user deletes that.

// comparer is a writer's side of the comparisons.
type comparer struct{ writer *writer }

// run compares each confirmer with the writer, once in each interval.
func (c comparer) run(ctx context.Context) error {
	w := c.writer
	interval := w.service.cfg.CheckInterval
	for task.Sleep(ctx, min(interval/7, checkRetryPause)) == nil {
		for _, machine := range w.volume().GetConfirmers() {
			known := w.service.health.get().of(w.id)
			var due time.Time
			if at := known.CompareAt[machine]; at != nil {
				due = *at
			}
			due = schedule(due, time.Now(), interval)
			if known.Damage == nil && time.Now().After(due) {
				err := c.compare(ctx, machine)
				w.warn(ctx, "failed to compare the files with the copy on "+machine, err)
				if err == nil {
					due = time.Now().Add(interval)
				}
			}
			w.service.health.changeVolume(w.id, func(h *volumeHealth) {
				h.CompareAt = replaced(h.CompareAt, machine, &due)
			})
		}
	}
	return ctx.Err()
}

// compare sends a copy the digests of the newest round that both have.
func (c comparer) compare(ctx context.Context, machine string) error {
	w := c.writer
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // A stream that is canceled, and not closed, cannot pass for all files.
	// A machine that writes to many volumes compares one at a time.
	select {
	case w.service.comparing <- struct{}{}:
		defer func() { <-w.service.comparing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	client, err := w.service.dial(machine)
	if err != nil {
		return err
	}
	connecting := time.AfterFunc(callTimeout, cancel)
	stream, err := client.Compare(ctx)
	connecting.Stop()
	if err != nil {
		return errs.FromStatus(err)
	}
	planned, release := w.history.plan(machine, round{})
	defer release()
	common := planned.parent
	if common.isZero() {
		return errors.New("the copy has none of this machine's rounds")
	}
	pin, err := w.files.Pin(w.files.SnapshotPath(common.name()))
	if err != nil {
		return err
	}
	defer pin.Close()
	err = stream.Send(&linkpb.CompareRequest{Volume: w.remote(machine, w.generation).ref, Round: common.proto()})
	hasEnded := errors.Is(err, io.EOF) // The copy has ended the stream, and its answer says why.
	if err == nil {
		err = pin.Digests(ctx, func(path string, digest []byte) error {
			err := stream.Send(&linkpb.CompareRequest{Path: []byte(path), Digest: digest})
			hasEnded = errors.Is(err, io.EOF)
			return err
		})
	}
	if err != nil && !hasEnded {
		return err
	}
	_, err = stream.CloseAndRecv()
	return errs.FromStatus(err)
}

// Compare implements linkpb.LinkServiceServer.
func (s server) Compare(stream linkpb.LinkService_CompareServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	r, err := s.receiver(stream.Context(), first.GetVolume())
	if err != nil {
		return err
	}
	if err := task.Protect(func() error { return r.compare(roundOf(first.GetRound()), stream) }); err != nil {
		return errs.New(errs.Unavailable, "compare the round: %w", err)
	}
	return stream.SendAndClose(&linkpb.CompareResponse{})
}

// compare records the copy as damaged if one of its rounds differs from the writer's. Rounds arrive meanwhile.
func (r *receiver) compare(common round, stream linkpb.LinkService_CompareServer) error {
	if common.isZero() {
		return errors.New("the call names no round")
	}
	if _, err := os.Lstat(r.files.KeptPath()); err == nil {
		// A user has not looked at the last difference yet. This also reports one whose record was lost.
		r.service.health.changeVolume(r.id, func(h *volumeHealth) { h.DifferingPath = r.files.KeptPath() })
		return nil
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	pin, err := r.files.Pin(r.files.SnapshotPath(common.name()))
	if err != nil {
		return err
	}
	defer pin.Close()
	file, err := firstDifference(ctx, pin, stream.Recv)
	if file == "" {
		return err
	}
	if err := pin.Keep(); err != nil {
		return err
	}
	found := &damage{Differs: true}
	found.add(file)
	r.logger.Error("this machine's copy differs from the primary machine's files", "file", file, "kept", r.files.KeptPath())
	r.service.health.changeVolume(r.id, func(h *volumeHealth) {
		h.Damage = found
		h.DifferingPath = r.files.KeptPath()
		h.DifferingFile = found.Files[0]
	})
	return nil
}

// firstDifference returns the first path that differs between a pin and the files that next returns, or "".
func firstDifference(ctx context.Context, pin *btrfs.Pin, next func() (*linkpb.CompareRequest, error)) (string, error) {
	var file string
	err := pin.Digests(ctx, func(path string, digest []byte) error {
		theirs, err := next()
		switch {
		case errors.Is(err, io.EOF):
			file = path
		case err != nil:
			return err
		case string(theirs.GetPath()) == path && bytes.Equal(theirs.GetDigest(), digest):
			return nil
		default:
			// Of two paths, the earlier one is that which the other machine lacks.
			file = slices.MinFunc([]string{path, string(theirs.GetPath())}, comparePaths)
		}
		return errors.New("the files differ")
	})
	if file != "" {
		return file, nil
	}
	if err != nil {
		return "", err
	}
	surplus, err := next()
	if errors.Is(err, io.EOF) {
		return "", nil
	}
	return string(surplus.GetPath()), err
}

// comparePaths orders paths as btrfs.Pin.Digests visits them.
func comparePaths(a, b string) int {
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}
