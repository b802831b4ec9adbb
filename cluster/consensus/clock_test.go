package consensus

import (
	"testing"
	"time"
)

// manualClock is a cluster's time that a test moves on.
type manualClock struct {
	*Clock
	entry int64
	leads bool
}

func (s *manualClock) advanceTo(to time.Duration) time.Duration {
	s.advance(to, s.entry, s.leads)
	return time.Duration(s.value)
}

func TestTimeContinuesFromTheNewestEntry(t *testing.T) {
	t.Parallel()
	s := &manualClock{Clock: &Clock{}, entry: int64(time.Hour)}
	for _, step := range []struct {
		what  string
		set   func()
		to    time.Duration
		value time.Duration
	}{
		{"the first read", func() {}, time.Second, time.Hour},
		{"nothing new", func() {}, 11 * time.Second, time.Hour + 10*time.Second},
		{"an entry that is ahead", func() { s.entry = int64(2 * time.Hour) }, 12 * time.Second, 2 * time.Hour},
		{"an entry that is behind", func() { s.entry += int64(time.Second) }, 20 * time.Second, 2*time.Hour + time.Second},
		{"leading, clocks not compared", func() { s.leads = true }, 30 * time.Second, 2*time.Hour + 11*time.Second},
		{"its own entry", func() { s.entry += int64(2 * time.Second) }, 31 * time.Second, 2*time.Hour + 12*time.Second},
		{"the clocks are ahead", func() { s.setBase(int64(3 * time.Hour)) }, 32 * time.Second, 3*time.Hour + 32*time.Second},
		{"the clocks are behind", func() { s.setBase(int64(time.Hour)) }, 42 * time.Second, 3*time.Hour + 41*time.Second},
		{"the clocks are a little behind", func() { s.setBase(int64(3*time.Hour - time.Second)) }, 52 * time.Second, 3*time.Hour + 51*time.Second},
		{"the clocks are reached", func() {}, 62 * time.Second, 3*time.Hour + 61*time.Second},
		{"no time has passed", func() {}, 62 * time.Second, 3*time.Hour + 61*time.Second},
	} {
		step.set()
		if got := s.advanceTo(step.to); got != step.value {
			t.Errorf("%s: %v, want %v", step.what, got, step.value)
		}
	}
}

func TestALargeStepIsHeldUntilItHasAWitness(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	s := &manualClock{Clock: &Clock{}, entry: int64(year), leads: true}
	for _, step := range []struct {
		what              string
		clocks, witnessed time.Duration
		to, value         time.Duration
		held              bool
	}{
		{"a boot with clocks that are not set yet", time.Hour, 0, time.Second, year, false},
		{"the clocks are set, after a long time", 2 * year, 0, 2 * time.Second, year + time.Second, true},
		{"they are confirmed", 2 * year, 2 * year, 3 * time.Second, 2*year + 3*time.Second, false},
		{"a wrong time server", 3 * year, 2 * year, 13 * time.Second, 2*year + 13*time.Second, true},
		{"it is right again", 2 * year, 2 * year, 14 * time.Second, 2*year + 14*time.Second, false},
		{"a small step", 2*year + maxStep, 2 * year, 15 * time.Second, 2*year + maxStep + 15*time.Second, false},
	} {
		s.setBase(int64(step.clocks))
		s.witnessed = int64(step.witnessed)
		if got := s.advanceTo(step.to); got != step.value || (s.held > 0) != step.held {
			t.Errorf("%s: %v, held by %v; want %v, %v", step.what, got, s.held, step.value, step.held)
		}
	}
}

func TestWhichClocksConfirmEachOther(t *testing.T) {
	t.Parallel()
	const right, wrong = int64(time.Hour), int64(100 * time.Hour)
	for name, c := range map[string]struct {
		readings     []reading
		voters       int
		hasRun, want bool
	}{
		"an only server":              {[]reading{{base: right}}, 1, false, false},
		"an only server with NTP":     {[]reading{{base: right, synchronized: true}}, 1, true, true},
		"two servers":                 {[]reading{{base: right}, {base: right}}, 2, false, false},
		"two of three":                {[]reading{{base: right}, {base: right + 1}}, 3, false, true},
		"two of three that differ":    {[]reading{{base: right}, {base: wrong}}, 3, false, false},
		"three that jump as they run": {[]reading{{base: wrong}, {base: wrong}, {base: wrong}}, 3, true, false},
		"NTP on the one that differs": {[]reading{{base: right, synchronized: true}, {base: wrong}, {base: wrong}}, 3, true, false},
	} {
		if got := confirm(c.readings, c.voters, c.hasRun); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOneClockInThreeDoesNotCount(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		readings []int64
		want     int64
	}{
		{[]int64{5}, 5},
		{[]int64{9, 5}, 5},
		{[]int64{5, 9}, 5},
		{[]int64{5, 6, 999}, 6},
		{[]int64{-999, 6, 5}, 5},
		{[]int64{1, 2, 3, 4}, 2},
		{[]int64{-9, 5, 999, 6, 7}, 6},
	} {
		var readings []reading
		for _, at := range tt.readings {
			readings = append(readings, reading{base: at})
		}
		if got := median(readings); got != tt.want {
			t.Errorf("of %v: %d, want %d", tt.readings, got, tt.want)
		}
	}
}
