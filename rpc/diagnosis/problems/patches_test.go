package problems

import (
	"testing"
	"time"
)

func TestEndOfLife(t *testing.T) {
	for system, want := range map[string]string{
		"Debian GNU/Linux 11 (bullseye)": "2026-09-01",
		"Debian GNU/Linux 12 (bookworm)": "2028-07-01",
		"Debian GNU/Linux 13 (trixie)":   "2030-07-01",
		"Debian GNU/Linux forky/sid":     "0001-01-01",
		"Ubuntu 22.04.5 LTS":             "2027-06-01",
		"Ubuntu 25.04":                   "2026-02-01",
		"Ubuntu 25.10":                   "2026-08-01",
		"Rocky Linux 9.4 (Blue Onyx)":    "0001-01-01",
	} {
		if got := endOfLife(system).Format(time.DateOnly); got != want {
			t.Errorf("%s: got %s, want %s", system, got, want)
		}
	}
}
