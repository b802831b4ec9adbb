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

func TestLargeStepIsHeldOnceTheTimeHasAgreedWithAClock(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	s := &manualClock{Clock: &Clock{}, entry: int64(year), leads: true}
	for _, step := range []struct {
		what   string
		clocks time.Duration
		to     time.Duration
		value  time.Duration
		held   bool
	}{
		{"after a start of all nodes, with clocks that are not set yet", time.Hour, time.Second, year, false},
		{"the clocks are set, after a long time", 2 * year, 2 * time.Second, 2*year + 2*time.Second, false},
		{"a wrong time server", 3 * year, 3 * time.Second, 2*year + 3*time.Second, true},
		{"it is still wrong", 3 * year, 13 * time.Second, 2*year + 13*time.Second, true},
		{"it is right again", 2 * year, 14 * time.Second, 2*year + 14*time.Second, false},
		{"a small step", 2*year + maxStep, 15 * time.Second, 2*year + maxStep + 15*time.Second, false},
	} {
		s.setBase(int64(step.clocks))
		if got := s.advanceTo(step.to); got != step.value || s.held != step.held {
			t.Errorf("%s: %v, held %v; want %v, %v", step.what, got, s.held, step.value, step.held)
		}
		if step.value > 2*year {
			s.setSettled()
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
