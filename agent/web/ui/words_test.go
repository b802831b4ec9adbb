package ui

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"waypoint/test/must"
)

func TestSentencesOfTheClusterGetTheWordsOfTheUI(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	must.NoError(t, err)
	v := &view{now: time.Date(2026, 7, 1, 12, 0, 0, 0, berlin)}
	const id = "01JGX4Q0M3B9V7T2K5R8N6WZYD"
	for text, want := range map[string]string{
		"backup " + id + " of 2026-07-01 08:30:15.123 UTC (before up of web/v2)": "backup N6WZYD of 2026-07-01 10:30:15 CEST " +
			"(before the deployment of web/v2)",
		"since 2026-01-01 08:30 UTC":                        "since 2026-01-01 09:30 CET",
		"For that version, add -at=2026-07-01T08:30:15.5Z.": "For that version, choose the time 2026-07-01 10:30:15 CEST.",
		"To let them, add -online.":                         "To let them, choose the option “Give the copy internet access”.",
		"To return to them, run: waypoint config revert -at=2026-07-01T08:30:15.123456789Z": "You can undo those changes in " +
			"the history of an app's variables.",
		`job ` + id + ` is stuck: see "waypoint job watch ` + id + `"`: `job N6WZYD is stuck: see "waypoint job watch ` + id + `"`,
	} {
		equal(t, v.plain(text), want)
	}
}

func TestAZoneThatIsNoneCountsAsUTC(t *testing.T) {
	for name, want := range map[string]string{"Asia/Tokyo": "Asia/Tokyo", "../../etc/passwd": "UTC", "Local": "UTC"} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.AddCookie(&http.Cookie{Name: zoneCookie, Value: name})
		equal(t, zoneOf(r).String(), want)
	}
}
