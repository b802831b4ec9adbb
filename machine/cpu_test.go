package machine

import "testing"

func TestCPUUseIsTheBusyShareBetweenTwoReadings(t *testing.T) {
	const first = "cpu  100 0 50 800 50 0 0 0 40 0\ncpu0 1 1 1 1\n"
	before := parseCPUTimes(first)
	got := parseCPUTimes("cpu  120 0 55 870 55 0 0 0 60 0\n").percentSince(before)
	if got == nil || *got != 25 {
		t.Errorf("got %v, want 25", got)
	}
	for _, stat := range []string{first, "", "cpu  200 x 60 900", "cpu  200 0 60 800 0"} {
		if got := parseCPUTimes(stat).percentSince(before); got != nil {
			t.Errorf("%q gives %d", stat, *got)
		}
	}
}
