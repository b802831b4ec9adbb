package trials

import (
	"slices"
	"strconv"
	"testing"
)

func TestSeedsDrawEachTrialAndRepeatTheirDraw(t *testing.T) {
	all := []int{0, 1, 2, 3, 4, 5, 6}
	t.Setenv(EnvDraw, "")
	if got := Draw(t, 2, all); !slices.Equal(got, all) {
		t.Errorf("a whole run has only the trials %v", got)
	}
	t.Setenv(EnvDraw, "1")
	seen := map[int]bool{}
	for seed := range 40 {
		t.Setenv(EnvSeed, strconv.Itoa(seed))
		drawn, again := Draw(t, 2, all), Draw(t, 2, all)
		if len(drawn) != 2 || drawn[0] >= drawn[1] || !slices.Equal(drawn, again) {
			t.Fatalf("seed %d draws %v, and then %v", seed, drawn, again)
		}
		seen[drawn[0]], seen[drawn[1]] = true, true
	}
	if len(seen) != len(all) {
		t.Errorf("only these trials were ever drawn: %v", seen)
	}
}
