package journal

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/api/journalpb"
	"waypoint/test/must"
)

// countDownloads counts the objects that are downloaded from now on.
func (w *written) countDownloads() *atomic.Int64 {
	var count atomic.Int64
	w.store.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/journal/") {
			count.Add(1)
		}
		return false
	})
	return &count
}

func TestAPlanAndItsReplaysDownloadEachEntryOnce(t *testing.T) {
	w := newWritten(t)
	w.add("A", "", "", "", "")
	w.Downloads = NewDownloads()
	downloads := w.countDownloads()
	w.follow(0, 4)
	for range 2 {
		if got, err := w.replay(0, 4); got != "rows2.rows3.rows4.rows5." || err != nil {
			t.Errorf("the streams are %q: %v", got, err)
		}
	}
	if got := downloads.Load(); got != 4 {
		t.Errorf("the four entries after the base have taken %d downloads", got)
	}
}

func TestAnIndexSparesTheDownloadOfItsEntries(t *testing.T) {
	w := newWritten(t)
	var indexer Indexer
	for _, baseID := range []string{"A", "", "", "", "", "B"} {
		e := w.next(baseID)
		_, _, err := indexer.Write(t.Context(), w.Journal, e, func(*journalpb.Volume, io.Writer) error { return nil })
		must.NoError(t, err)
		w.names = append(w.names, e.Name)
	}
	wantSteps := func(wantDownloads int64) {
		t.Helper()
		downloads := w.countDownloads()
		left := len(w.names)
		for step, err := range w.Steps(t.Context(), w.names[0].Segment, timeOf(9)) {
			must.NoError(t, err)
			left--
			if step.GetEntry() != w.names[left].String() {
				t.Errorf("entry %d has the summary %v", left, step.Summary)
			}
		}
		if left != 0 || downloads.Load() != wantDownloads {
			t.Errorf("%d steps are missing after %d downloads, want none after %d", left, downloads.Load(), wantDownloads)
		}
	}
	wantSteps(2)
	if chain := w.follow(0, 9); len(chain.Entries) != 6 || chain.Fault != nil {
		t.Errorf("beside an index, the chain is %+v", chain)
	}
	must.NoError(t, w.Client.Put(t.Context(), w.object(w.names[4])+indexSuffix, strings.NewReader("damage")))
	wantSteps(7)
}
