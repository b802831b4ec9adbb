package postgres

import (
	"cmp"
	"testing"

	"waypoint/database"
)

func TestOnlyAReplicaThatStreamsCounts(t *testing.T) {
	const detached = "not streaming from the primary"
	for fields, want := range map[string]string{
		`"version":"4.0.7","replication_state":"streaming"`:           "replica",
		`"version":"4.0.7","replication_state":"in archive recovery"`: detached,
		`"version":"4.0.7"`:  detached,
		`"version":"10.0.0"`: detached,
		`"version":"3.0.2"`:  "replica",
	} {
		observed, _ := Engine{}.Observe([]database.Key{
			{Name: keyPrefix + "db/leader", Value: []byte("db-1")},
			{Name: keyPrefix + "db/members/db-1", Value: []byte(`{"role":"primary","state":"running"}`)},
			{Name: keyPrefix + "db/members/db-2", Value: []byte(`{"role":"replica","state":"running",` + fields + `}`)},
		})
		status := observed["db-2"].Status
		if got := cmp.Or(status.GetRole().Text(), status.GetState()); got != want {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

func TestWithoutAPrimaryLagsCountFromTheNewestMember(t *testing.T) {
	observed, _ := Engine{}.Observe([]database.Key{
		{Name: keyPrefix + "db/members/db-2", Value: []byte(`{"role":"replica","state":"running","xlog_location":100}`)},
		{Name: keyPrefix + "db/members/db-3", Value: []byte(`{"role":"replica","state":"running","xlog_location":130}`)},
	})
	if older, newer := observed["db-2"].Status.GetLagBytes(), observed["db-3"].Status.GetLagBytes(); older != 30 || newer != 0 {
		t.Errorf("the lags are %d and %d, want 30 and 0", older, newer)
	}
}
