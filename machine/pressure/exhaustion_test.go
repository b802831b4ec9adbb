package pressure

import (
	"fmt"
	"testing"
	"time"
)

func TestMemoryIsExhaustedOnlyIfItIsTakenAndProgramsWaitForIt(t *testing.T) {
	for name, c := range map[string]struct {
		availableKiB int
		waited       time.Duration // in two seconds
		want         bool
	}{
		"full but steady":              {availableKiB: 20_000},
		"a container at its limit":     {availableKiB: 1_000_000, waited: 2 * time.Second},
		"full, and programs must wait": {availableKiB: 20_000, waited: 2 * time.Second, want: true},
	} {
		var e Exhaustion
		began := time.Unix(1e9, 0)
		info := fmt.Sprintf("MemTotal: 4000000 kB\nMemAvailable: %d kB\n", c.availableKiB)
		e.IsExhausted(began, info, "some avg10=0.00 total=0\n")

		pressure := fmt.Sprintf("some avg10=0.00 total=%d\n", c.waited.Microseconds())
		if got := e.IsExhausted(began.Add(2*time.Second), info, pressure); got != c.want {
			t.Errorf("%s: exhausted = %t, want %t", name, got, c.want)
		}
	}
}
