package problems

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestWhichRequestsMakeASiteFail(t *testing.T) {
	good, bad, one, none := tally{answered: 10}, tally{failed: 10}, tally{failed: 1}, tally{}
	waits, mixed := tally{waiting: 4}, tally{answered: 2, failed: 4, abandoned: 4}
	for name, tt := range map[string]struct {
		steps requests
		want  string
	}{
		"errors for a minute":  {requests{bad, bad, bad, bad, good}, "40 of the last 40 requests got a server error"},
		"most go wrong":        {requests{mixed, {answered: 6, failed: 4}, mixed, mixed}, "28 of the last 40 requests got a server error or no response"},
		"visitors still wait":  {requests{none, none, none, waits}, "4 of the last 4 requests got no response"},
		"only a monitor comes": {requests{one, none, none, one, none, none, one}, "3 of the last 3 requests got a server error"},
		"two requests":         {steps: requests{one, none, none, one}},
		"one burst":            {steps: requests{none, none, none, bad}},
		"a takeover":           {steps: requests{waits, bad, bad, good}},
		"long polls":           {steps: requests{waits, waits, waits, {answered: 4}}},
		"recovered":            {steps: requests{{answered: 1}, bad, bad, bad, bad}},
		"nobody comes anymore": {steps: append(make(requests, 6), bad, bad, bad, bad)},
	} {
		if got := tt.steps.failing(failuresLast); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestTheMajorityOfRequestsDecides(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var good, bad requests
		for range 4 + r.IntN(10) {
			step := tally{failed: r.Uint64N(50), abandoned: 1 + r.Uint64N(50), waiting: r.Uint64N(3)}
			good = append(good, step.plus(tally{answered: step.bad() + r.Uint64N(200)}))
			bad = append(bad, step.plus(tally{answered: r.Uint64N(step.bad())}))
		}
		if good.failing(failuresLast) != "" || bad[:3].failing(failuresLast) != "" {
			t.Fatalf("%v or %v is a problem", good, bad[:3])
		}
		if slices.Concat(bad, good).failing(failuresLast) == "" {
			t.Fatalf("%v is no problem", bad)
		}
	}
}
