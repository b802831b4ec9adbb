package copies

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestOnlyTheNamesOfRoundsAreRounds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 1000 {
		r := round{generation: random.Uint64N(50) + 1, sequence: random.Uint64()}
		if got, ok := parseRound(r.name()); !ok || got != r {
			t.Fatalf("%q is read as %v, %t", r.name(), got, ok)
		}
	}
	for _, name := range []string{"1", "1-", "0-0", "01-2", "1-2.partial", "1--2", "+1-2", " 1-2", "live-1"} {
		if r, ok := parseRound(name); ok {
			t.Errorf("%q is read as %v", name, r)
		}
	}
}

func TestRoundsStayInOrderWhenTheClockGoesBack(t *testing.T) {
	now := time.Unix(1000, 0)
	first := rounds{}.next(2, now)
	if second := newRounds(first).next(2, now.Add(-time.Hour)); second.compare(first) <= 0 {
		t.Errorf("%v follows %v", second, first)
	}
}

func TestEachTwoHoldersKeepAParent(t *testing.T) {
	r := func(sequence uint64) round { return round{generation: 1, sequence: sequence} }
	got := parents(rounds{r(1), r(2), r(3), r(5), r(6)}, rounds{r(1), r(2), r(5)}, rounds{r(1), r(2), r(3)})
	if want := (rounds{r(2), r(3), r(5)}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
