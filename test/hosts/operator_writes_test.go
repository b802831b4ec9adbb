//go:build hosts

package hosts

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// This file decides which of the guestbook's confirmed writes must exist after a round, and which must be gone.

// checkpointTime is how much later than the time that a command prints a checkpoint may have its data.
const checkpointTime = 10 * time.Second

// storeKind is where a write is kept. The two are checked apart, because a volume can go back without the database.
type storeKind string

const (
	inDatabase storeKind = "row"
	inVolume   storeKind = "file"
)

// write is a confirmed row or file.
type write struct {
	record
	store  storeKind
	author string
	// since is the time from which each checkpoint must have the write.
	since time.Time
}

func (w write) String() string {
	return fmt.Sprintf("the %s %s of %s, confirmed at %s", w.store, w.name, w.author, w.confirmed.UTC().Format("15:04:05.000"))
}

// writeLog has the writes that the guestbook had after the last round, and those that were confirmed since.
type writeLog struct {
	mu  sync.Mutex
	all []write
}

func (l *writeLog) add(author string, r record, stores ...storeKind) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, store := range stores {
		l.all = append(l.all, write{record: r, store: store, author: author, since: r.confirmed})
	}
}

// rewind is a command's announcement that it takes stores back to a time between earliest and latest.
type rewind struct {
	stores           []storeKind
	earliest, latest time.Time
	began, ended     time.Time // The end is zero unless the command has succeeded.
}

func (r rewind) mayDrop(w write) bool {
	isAfterEnd := !r.ended.IsZero() && w.sent.After(r.ended)
	return slices.Contains(r.stores, w.store) && !w.since.Before(r.earliest) && !isAfterEnd
}

// isTooOldFor reports whether the data to which the command returns cannot have a write.
func (r rewind) isTooOldFor(w write) bool { return w.sent.After(r.latest.Add(checkpointTime)) }

func (r rewind) mustDrop(w write) bool {
	return slices.Contains(r.stores, w.store) && !r.ended.IsZero() && r.isTooOldFor(w) && w.confirmed.Before(r.began)
}

// contents is a set with the names of a workspace's rows, and the hashes of its files.
type contents map[string]bool

func hashOf(file []byte) string { return fmt.Sprintf("%x", sha256.Sum256(file)) }

func (c contents) has(w write) bool {
	if w.store == inVolume {
		return c[hashOf(Picture(w.name))]
	}
	return c[w.name]
}

// forkContents is what a fork had that was begun at a time.
type forkContents struct {
	contents
	began time.Time
}

// readContents repeats only commands that fail. A write that is missing for a moment is missing.
func readContents(l *Lab, workspace string) (contents, error) {
	var rows string
	var files []byte
	err := harness.Until(l.t.Context(), revertLimit, func() (err error) {
		rows, err = Output(l.Laptop("timeout", "60", "waypoint", "database", "connect", "-workspace="+workspace, "db",
			"--", "-Atc", "SELECT name FROM entries"))
		if err != nil {
			return err
		}
		var complaints strings.Builder
		download := l.Laptop("timeout", "60", "waypoint", "volume", "cp", "-workspace="+workspace, "pictures:/", "-")
		download.Stderr = &complaints
		if files, err = download.Output(); err != nil {
			return fmt.Errorf("download the pictures: %w: %s", err, &complaints)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	found := contents{}
	for _, name := range strings.Fields(rows) {
		found[name] = true
	}
	archive := tar.NewReader(bytes.NewReader(files))
	for {
		_, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return found, nil
		}
		file, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			return nil, err
		}
		found[hashOf(file)] = true
	}
}

// checkWrites compares the guestbook and the round's forks with the log. The visits must have ended.
func (r *round) checkWrites() {
	const visitor = "a visitor"
	for _, confirmed := range r.guestbook.confirmed {
		r.writes.add(visitor, confirmed, inDatabase, inVolume)
	}
	found, err := readContents(r.Lab, "default")
	must.NoError(r.t, err)
	rewinds := slices.Concat(r.actions[0].rewinds, r.actions[1].rewinds)
	var kept, lost, undropped, unforked []write
	for _, w := range r.writes.all {
		mayBeDropped := slices.ContainsFunc(rewinds, func(back rewind) bool { return back.mayDrop(w) })
		isLacking := func(fork forkContents) bool { return w.since.Before(fork.began) && !fork.has(w) }
		if !mayBeDropped && slices.ContainsFunc(r.forks, isLacking) {
			unforked = append(unforked, w)
		}
		// A picture is named after the ID of its row. Without that row, the next visitor may overwrite it.
		mayBeOverwritten := w.author == visitor && w.store == inVolume && !found[w.name]
		switch isPresent := found.has(w); {
		case !isPresent && !mayBeDropped && !mayBeOverwritten:
			lost = append(lost, w)
		case isPresent && mustBeGone(w, rewinds):
			undropped = append(undropped, w)
		case mayBeOverwritten:
		case isPresent && mayBeDropped:
			w.since = time.Now() // One command may have dropped it, and the other one have brought it back.
			kept = append(kept, w)
		case isPresent:
			kept = append(kept, w)
		}
	}
	r.wantNone("are lost", lost)
	r.wantNone("have outlasted a command that has reported to drop them", undropped)
	r.wantNone("are missing in a fork", unforked)
	r.logf("the guestbook has %d of %d confirmed rows and files", len(kept), len(r.writes.all))
	r.writes.all = kept

	// The app itself must show the new entries that the stores have.
	r.guestbook.confirmed = slices.DeleteFunc(r.guestbook.confirmed, func(entry record) bool {
		return !found[entry.name] || !found.has(write{record: entry, store: inVolume})
	})
	r.guestbook.wantAll(r.Lab)
	r.guestbook.confirmed = nil
}

// mustBeGone reports whether a command has dropped a write, and no other one can have brought it back.
func mustBeGone(w write, rewinds []rewind) bool {
	isDropped := slices.ContainsFunc(rewinds, func(back rewind) bool { return back.mustDrop(w) })
	mayReturn := slices.ContainsFunc(rewinds, func(back rewind) bool { return !back.isTooOldFor(w) })
	return isDropped && !mayReturn
}

func (r *round) wantNone(complaint string, writes []write) {
	r.t.Helper()
	if len(writes) > 0 {
		r.t.Errorf("%d writes %s, from %s to %s", len(writes), complaint, writes[0], writes[len(writes)-1])
	}
}
