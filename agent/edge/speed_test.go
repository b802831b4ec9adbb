package edge

import (
	"testing"
	"time"
)

func TestOnlyFastClientsGetLargeParts(t *testing.T) {
	var s speed
	now := time.Now()
	for _, step := range []struct {
		name    string
		batches int
		pause   time.Duration // after each batch
		want    int
	}{
		{"the buffers fill", 8, 0, bufferSize},
		{"the client is slow", 100, 200 * time.Millisecond, bufferSize},
		{"it becomes fast", 32, time.Millisecond, fastPart},
		{"it slows down", 30, 100 * time.Millisecond, bufferSize},
		{"it is fast again", 32, time.Millisecond, fastPart},
		{"it pauses", 1, 2 * time.Second, bufferSize},
	} {
		for range step.batches {
			s.add(now, batchSize)
			now = now.Add(step.pause)
		}
		if got := s.partSize(now); got != step.want {
			t.Errorf("%s: parts have %d bytes, want %d", step.name, got, step.want)
		}
	}
}
