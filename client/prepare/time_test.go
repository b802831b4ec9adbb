package prepare

import (
	"math/rand/v2"
	"testing"
	"time"
	_ "time/tzdata"

	"waypoint/test/must"
)

// lastMinuteUpTo searches backward for the last minute whose reading is not after the given one.
func lastMinuteUpTo(reading string, now time.Time) (t time.Time, isExact bool) {
	const layout = "2006-01-02 15:04"
	var nearest time.Time
	for t := now.Truncate(time.Minute); now.Sub(t) < 50*time.Hour; t = t.Add(-time.Minute) {
		shown := t.Format(layout)
		if shown == reading {
			return t, true
		}
		if shown < reading && nearest.IsZero() {
			nearest = t
		}
	}
	return nearest, false
}

// The clocks of Santiago and Havana change at midnight, and those of Lord Howe by half an hour.
func TestYesterdayAroundChangesOfTheClocks(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 6))
	for _, name := range []string{"Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "Australia/Lord_Howe"} {
		zone, err := time.LoadLocation(name)
		must.NoError(t, err)
		for range 60 {
			_, change := time.Date(2020+random.IntN(5), time.Month(1+random.IntN(12)), 1, 12, 0, 0, 0, zone).ZoneBounds()
			now := change.Add(time.Duration(random.IntN(48*3600)) * time.Second)
			today, err := time.Parse(time.DateOnly, now.Format(time.DateOnly))
			must.NoError(t, err)
			day := today.AddDate(0, 0, -1).Format(time.DateOnly)
			_, offset := change.Add(-time.Second).Zone()
			clock := change.UTC().Add(time.Duration(offset+60*(random.IntN(180)-90)) * time.Second).Format("15:04")
			for text, reading := range map[string]string{
				"yesterday": day + " 23:59", day: day + " 23:59", "Yesterday " + clock: day + " " + clock, day + " " + clock: day + " " + clock,
			} {
				minute, isExact := lastMinuteUpTo(reading, now)
				end := minute.Add(59 * time.Second)
				if got, err := BackupTime(text, now); err != nil || !got.AsTime().Equal(end) {
					t.Fatalf("a backup of %q at %v: got %v, %v, want %v", text, now, got.AsTime().In(zone), err, end)
				}
				want := end
				if isExact && text != "yesterday" && text != day {
					want = minute
				}
				if got, err := RestoreTime(text, now); err != nil || !got.Equal(want) {
					t.Fatalf("a database of %q at %v: got %v, %v, want %v", text, now, got, err, want)
				}
			}
		}
	}
}

func TestTimesOfDay(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	must.NoError(t, err)
	now := time.Date(2025, 10, 26, 0, 45, 0, 0, time.UTC).In(zone) // The clocks show 02:45 for the first time.
	for text, want := range map[string]string{
		"02:30": "2025-10-26 00:30:00", "02:50": "2025-10-25 00:50:00", "yesterday 9:05:07": "2025-10-25 07:05:07",
		"yesterday UTC": "2025-10-25 23:59:59", "yesterday 18:00 UTC": "2025-10-25 18:00:00",
		"yesterday 25:00": "", "yesterday18:00": "", "yesterdays": "",
	} {
		got, err := RestoreTime(text, now)
		if (err != nil) != (want == "") || (err == nil && got.UTC().Format(time.DateTime) != want) {
			t.Errorf("%q: got %v, %v, want %q", text, got.UTC(), err, want)
		}
	}
}

func TestAMinuteIncludesItsBackupsButNotItsPoints(t *testing.T) {
	now := time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC)
	if got := JournalTime("10:30", now).AsTime(); !got.Equal(now.Add(-30 * time.Minute)) {
		t.Errorf("10:30 takes the points up to %s", got)
	}
	for _, text := range []string{"", "10:30:15", "15m", "yesterday"} {
		if got := JournalTime(text, now); got != nil {
			t.Errorf("%q has another limit for points than for backups: %s", text, got.AsTime())
		}
	}
}

func TestValueTimeIncludesTheSecondThatAListShows(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	began := now.Add(-time.Hour + 400*time.Millisecond)
	for text, want := range map[string]time.Time{
		LocalTime(began, now): now.Add(-time.Hour + time.Second - time.Nanosecond),
		"11:00":               now.Add(-time.Hour),
		"1h":                  now.Add(-time.Hour),
		"2027-01-05":          now,
	} {
		if got, err := ValueTime(text, now); err != nil || !got.Equal(want) {
			t.Errorf("ValueTime(%q) = %s, %v, want %s", text, got, err, want)
		}
	}
}
