package postgres

import (
	"testing"
	"time"

	"waypoint/database"
)

func TestThePrimaryKnowsWhoseWorkItHasTakenOver(t *testing.T) {
	line := func(hour, member string) string {
		return `[1,50331808,"no recovery target specified","2026-03-01T` + hour + `:00:00.123456+00:00","` + member + `"]`
	}
	for lines, want := range map[string]string{
		line("10", "db-2"): "10:00:00 ",
		line("10", "db-3") + "," + line("11", "db-2") + "," + line("12", "db-2"): "11:00:00 db-3",
		line("10", "db-3"): "00:00:00 ",
		`[1,2,"restored"]`: "00:00:00 ",
		`{`:                "00:00:00 ",
	} {
		observed, _ := Engine{}.Observe([]database.Key{
			{Name: keyPrefix + "db/leader", Value: []byte("db-2")},
			{Name: keyPrefix + "db/members/db-2", Value: []byte(`{"role":"primary","state":"running"}`)},
			{Name: keyPrefix + "db/history", Value: []byte("[" + lines + "]")},
		})
		promotion := observed["db-2"].Promotion
		if got := promotion.At.Format(time.TimeOnly) + " " + promotion.From; got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}
