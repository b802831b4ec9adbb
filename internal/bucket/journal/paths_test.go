package journal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"waypoint/api/journalpb"
	"waypoint/internal/sendstream"
	"waypoint/test/must"
)

const photoBytes = 4 << 10

// photos returns a stream that creates more files than a summary lists. Their content does not compress.
func photos(entry int) []byte {
	var commands []sendstream.Command
	for i := range 2 * maxPaths {
		name, content := fmt.Sprintf("photo-%d-%03d", entry, i), make([]byte, photoBytes)
		rand.Read(content)
		create := sendstream.Command{Kind: sendstream.CmdMakeFile}.With(sendstream.AttrPath, []byte(name))
		commands = append(commands, create, sendstream.WriteCommand(name, 0, content))
	}
	return sendstream.Encode(commands...)
}

// withPhotos returns a journal with four entries of photos, which a function writes.
func withPhotos(t *testing.T, write func(*written, Entry, func(*journalpb.Volume, io.Writer) error) error) *written {
	w := newWritten(t)
	for i, baseID := range []string{"A", "", "", ""} {
		e := w.next(baseID)
		e.Volumes = e.Volumes[:1]
		must.NoError(t, write(w, e, func(_ *journalpb.Volume, stream io.Writer) error {
			_, err := stream.Write(photos(i))
			return err
		}))
		w.names = append(w.names, e.Name)
	}
	return w
}

// search returns the index of the entry that has last changed a path, or -1, and how many entries it has looked at.
func (w *written) search(name string) (found, searched int, _ error) {
	for step, err := range w.Steps(w.Context(), w.names[0].Segment, Forever()) {
		var kind journalpb.PathChange_Kind
		if err == nil {
			kind, err = step.ChangeAt(w.Context(), "files", name)
		}
		if err != nil {
			return -1, searched, err
		}

		searched++
		if kind != journalpb.PathChange_KIND_UNSPECIFIED {
			return slices.Index(w.names, step.Name), searched, nil
		}
	}
	return -1, searched, nil
}

func TestTheSearchForAPathDownloadsNoFiles(t *testing.T) {
	var indexer Indexer
	w := withPhotos(t, func(w *written, e Entry, stream func(*journalpb.Volume, io.Writer) error) error {
		_, _, err := indexer.Write(t.Context(), w.Journal, e, stream)
		return err
	})

	w.Budget = &Budget{} // It pays for no entry.
	for name, want := range map[string]int{"photo-1-000": 1, "photo-1-399": 1, "photo-3-250": 3, "typo": -1} {
		if got, _, err := w.search(name); got != want || err != nil {
			t.Errorf("the last change of %s is in entry %d (%v), want %d", name, got, err, want)
		}
	}

	t.Log("The entry itself stands in for a damaged list.")
	must.NoError(t, w.Client.Put(t.Context(), w.object(pathsName(w.names[1])), strings.NewReader("damage")))
	w.Budget = &Budget{Bytes: 1 << 30}
	if got, _, err := w.search("photo-1-399"); got != 1 || err != nil {
		t.Errorf("the last change is in entry %d (%v), want 1", got, err)
	}
}

func TestTheSearchInAJournalWithoutListsIsBounded(t *testing.T) {
	w := withPhotos(t, func(w *written, e Entry, stream func(*journalpb.Volume, io.Writer) error) error {
		_, err := w.Write(t.Context(), e, stream)
		return err
	})
	const entryBytes = 2 * maxPaths * photoBytes

	w.Budget = &Budget{Bytes: 5 * entryBytes / 2}
	if _, searched, err := w.search("typo"); !errors.Is(err, ErrBudget) || searched != 2 {
		t.Errorf("the search has looked at %d entries, and ended with %v; want 2, and ErrBudget", searched, err)
	}

	w.Budget = &Budget{Bytes: 5 * entryBytes}
	if got, _, err := w.search("photo-0-399"); got != 0 || err != nil {
		t.Errorf("the last change is in entry %d (%v), want 0", got, err)
	}
}
