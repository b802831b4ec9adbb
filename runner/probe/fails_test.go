package probe

import "testing"

func TestMostlyFailsCountsOnlyPathsThatHaveWorked(t *testing.T) {
	for _, c := range []struct {
		statuses [][2]int
		want     bool
	}{
		{[][2]int{{200, 500}}, true},
		{[][2]int{{200, 0}, {302, 503}, {200, 200}}, true},
		{[][2]int{{200, 500}, {200, 200}}, false},
		{[][2]int{{200, 404}, {200, 404}}, false},
		{[][2]int{{500, 500}, {404, 500}, {0, 500}}, false},
		{nil, false},
	} {
		var paths []Path
		for _, status := range c.statuses {
			paths = append(paths, Path{Before: status[0], After: status[1]})
		}
		if got := MostlyFails(paths); got != c.want {
			t.Errorf("MostlyFails(%v) = %v, want %v", c.statuses, got, c.want)
		}
	}
}
