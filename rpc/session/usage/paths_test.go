package usage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestFrequentPathsOutlastAScanner(t *testing.T) {
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 0))
		var counter PathCounter
		for i := range 5000 {
			if random.IntN(10) == 0 {
				counter.Count(fmt.Sprintf("/orders/%d/pay", i), true, time.Second)
			} else {
				counter.Count(fmt.Sprintf("/probe-%d-%s", i, strings.Repeat("x", 2000)), true, 0)
			}
		}
		table := counter.Take()
		if got := table["/orders/:id/pay"]; len(table) > maxPaths || got.errors < 400 || got.slowMS != 1000*got.slow {
			t.Errorf("seed %d: %d paths are kept, and the one with a tenth of 5,000 requests has %+v", seed, len(table), got)
		}
	}
}

func TestPathsAreKeptForThisHourAndTheLast(t *testing.T) {
	var traffic Traffic
	app, noon := App{Project: "shop", App: "web"}, time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	traffic.Add(noon, app, Counts{Requests: 1})
	traffic.AddPaths(noon, app, PathTable{"/cart": {errors: 1}})
	if got := traffic.Paths(noon.Add(119*time.Minute), app); len(got) != 1 {
		t.Errorf("in the next hour, the paths are %v", got)
	}
	if got := traffic.Paths(noon.Add(2*time.Hour), app); len(got) != 0 {
		t.Errorf("after two hours, the paths are %v", got)
	}
}
