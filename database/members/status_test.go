package members

import (
	"testing"
	"time"

	"waypoint/api/lockpb"
	"waypoint/fsm/state"
)

func TestTheFormerPrimaryIsFoundInTheLock(t *testing.T) {
	const second, third = `[1,1,"","2026-03-01T10:00:00+00:00","db-2"]`, `[1,1,"","2026-03-01T09:00:00+00:00","db-3"]`
	for history, want := range map[string]int{"": -1, third: -1, second: 0, third + "," + second: 2} {
		store := state.New()
		entry := store.Begin()
		w := entry.Command()
		for name, value := range map[string]string{"leader": "db-2", "members/db-2": "{}", "history": "[" + history + "]"} {
			state.Put(w, &lockpb.Key{Namespace: "D", Key: []byte("/service/db/" + name), Value: []byte(value)})
		}
		w.Commit()
		entry.Commit(1, time.Now())
		status := statusOf("postgres", "down primary sync")
		status.Database.Id = "D"
		status.Members[1].Timeline = 2
		if got, at := FormerPrimary(store.Read(), status); got != want || (got >= 0 && at.UTC().Hour() != 10) {
			t.Errorf("%s: got member %d at %s, want member %d", history, got, at, want)
		}
	}
}
