package cron_test

import (
	"testing"
	"time"

	"waypoint/internal/cron"
)

func TestTimesOfTheWeek(t *testing.T) {
	wednesday := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"sun 03:00":                 "2026-07-05 03:00:00",
		"Monday 0:30 Europe/Berlin": "2026-07-05 22:30:00",
		" WED  12:00 ":              "2026-07-08 12:00:00",
	} {
		times, err := cron.ParseWeekly(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := times.Next(wednesday).UTC().Format(time.DateTime); got != want {
			t.Errorf("%q is next at %s, want %s", text, got, want)
		}
	}
	for _, text := range []string{"", "sun", "* 03:00", "sun 24:00", "sun 03:00 Local", "sun 03:00 UTC x", "0 3 * * 0"} {
		if _, err := cron.ParseWeekly(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
