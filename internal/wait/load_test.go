package wait

import "testing"

func TestTimeoutsGrowWithTheLoadOfTwoCores(t *testing.T) {
	for loadavg, want := range map[string]float64{
		"":                              1,
		"0.10 9.00 9.00 1/300 4711\n":   1,
		"5.00 1.00 1.00 1/300 4711\n":   2.5,
		"0.50 0.50 0.50 6/300 4711\n":   3,
		"30.00 9.00 9.00 40/300 4711\n": maxSlowdown,
	} {
		if got := slowdown(loadavg, 2); got != want {
			t.Errorf("the slowdown for %q is %v, want %v", loadavg, got, want)
		}
	}
}
