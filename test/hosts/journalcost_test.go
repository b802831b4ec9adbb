//go:build hosts

package hosts

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestCostOfTheJournal is a part of "make bench-restore". A visitor writes to SQLite and then to PostgreSQL, while the
// journal is on and off in turns. The longest waits of PostgreSQL are those at the ends of its WAL segments.
func TestCostOfTheJournal(t *testing.T) {
	l, _, _ := startJournaled(t, "a", "b", "c")
	l.Deploy()
	sites := []*site{deployNotes(l, "notes", "", ""), {Ledger: NewLedger(guestbookApp(l.URL), l.Dial), project: "guestbook"}}
	l.awaitMembers("db", "3 of 3 members")
	awaitVolumes(l, "notes", isWhole)
	ratios := map[*site][]float64{}
	for range 3 {
		l.Waypoint("backup", "setup", "-journal-every=10s")
		awaitJournals(l, sites...)
		var with []float64
		for _, s := range sites {
			with = append(with, meanWait(l, s, "with"))
		}
		l.Waypoint("backup", "setup", "-journal-every=off")
		for i, s := range sites {
			ratios[s] = append(ratios[s], with[i]/meanWait(l, s, "without"))
		}
	}
	for _, s := range sites {
		ratio := median(ratios[s])
		t.Logf("a POST to %s waits %.2f times as long with the journal (%.2f to %.2f)",
			s.project, ratio, slices.Min(ratios[s]), slices.Max(ratios[s]))
		if ratio > 2 || (ratio > 1.1 && *bars) {
			t.Error("the bar is 1.1 times")
		}
	}
}

// meanWait writes for the time of two points, and returns the mean wait in milliseconds. A median would hide the points.
func meanWait(l *Lab, s *site, journal string) float64 {
	client := DialFunc(l.Dial).clientOf(Addr("a"))
	client.Transport.(*http.Transport).DisableKeepAlives = false
	defer client.CloseIdleConnections()
	var waits []float64
	var sum float64
	for began := time.Now(); time.Since(began) < 2*pointSpacing; {
		wait := latency(l, 1, func() error { return s.write(l.t.Context(), client) })
		waits = append(waits, wait)
		sum += wait
		must.NoError(l.t, harness.Pause(l.t.Context(), pace))
	}
	mean := sum / float64(len(waits))
	l.t.Logf("ms for a POST to %s %s the journal: mean %.1f, median %.1f, longest %.0f",
		s.project, journal, mean, median(waits), slices.Max(waits))
	return mean
}
