package diskspace

import (
	"slices"
	"time"
)

const (
	// sampleInterval is the shortest time between two samples that a Trend keeps.
	sampleInterval = 5 * time.Second
	// longestWindow is how far a Trend looks back.
	longestWindow = 2 * time.Hour
	// reach is how many times its own length a window predicts. So the growth of a minute says nothing about tomorrow.
	reach = 36
)

// Trend estimates when something that grows will have used up its room. The zero value is ready for use.
type Trend struct {
	samples []sample // oldest first
}

type sample struct {
	at   time.Time
	used uint64
}

// Add notes how many bytes are in use. Call it also while that does not change.
func (t *Trend) Add(now time.Time, used uint64) {
	if len(t.samples) > 0 && now.Sub(t.samples[len(t.samples)-1].at) < sampleInterval {
		return
	}
	t.samples = append(t.samples, sample{now, used})
	for len(t.samples) > 1 && now.Sub(t.samples[1].at) > 2*longestWindow {
		t.samples = t.samples[1:]
	}
}

// TimeLeft returns when room more bytes will be in use. It reports false unless the growth is steady, and takes that
// room within three days. A single step, such as one upload, is not steady.
func (t *Trend) TimeLeft(room uint64) (time.Duration, bool) {
	if len(t.samples) == 0 {
		return 0, false
	}
	last := t.samples[len(t.samples)-1]
	for _, window := range []time.Duration{30 * time.Second, 10 * time.Minute, longestWindow} {
		middle := t.upTo(last.at.Add(-window / 2))
		first := t.upTo(middle.at.Add(-window / 2))
		if first.at.IsZero() {
			break
		}
		rate := min(bytesPerSecond(first, middle), bytesPerSecond(middle, last))
		if rate > 0 && float64(room)/rate <= reach*window.Seconds() {
			return time.Duration(float64(room) / rate * float64(time.Second)), true
		}
	}
	return 0, false
}

// upTo returns the newest sample up to a time, or the zero value.
func (t *Trend) upTo(at time.Time) sample {
	for _, s := range slices.Backward(t.samples) {
		if !s.at.After(at) {
			return s
		}
	}
	return sample{}
}

func bytesPerSecond(from, to sample) float64 {
	return (float64(to.used) - float64(from.used)) / to.at.Sub(from.at).Seconds()
}
