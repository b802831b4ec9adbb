package prepare

import (
	"math/rand/v2"
	"testing"
	"time"
	_ "time/tzdata"

	"waypoint/test/must"
)

func TestAPrintedTimeCanBeTypedBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, name := range []string{"UTC", "Europe/Berlin", "America/Sao_Paulo", "Asia/Kathmandu", "Australia/Lord_Howe"} {
		zone, err := time.LoadLocation(name)
		must.NoError(t, err)
		now := time.Date(2026, 11, 5, 12, 0, 0, 0, zone)
		times := []time.Time{time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC)} // Berlin's clocks show 02:30 twice that night.
		for range 50 {
			times = append(times, now.Add(-time.Duration(random.Int64N(300*24*60*60*1000))*time.Millisecond))
		}
		for _, want := range times {
			text := want.In(zone).Format(time.DateTime + ".999 MST")
			if got, err := RestoreTime(text, now); !got.Equal(want) {
				t.Fatalf("in %s, %q is read as %s, %v", name, text, got, err)
			}
		}
	}
}
