package amount

import (
	"strings"
	"testing"
	"time"
)

func TestBytes(t *testing.T) {
	for n, want := range map[uint64]string{0: "0 B", 1023: "1023 B", 8 << 10: "8 KiB", 3 << 19: "1.5 MiB", 5 << 30: "5 GiB"} {
		if got := Bytes(n); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}

func TestCount(t *testing.T) {
	for n, want := range map[int]string{0: "0 lines", 1: "1 line", 2: "2 lines"} {
		if got := Count(n, "line"); got != want {
			t.Errorf("%d: got %q, want %q", n, got, want)
		}
	}
}

func TestTook(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 80 * time.Millisecond: "80ms", 1250 * time.Millisecond: "1.2s", 59990 * time.Millisecond: "59.9s",
		123 * time.Second: "2m 3s", 64 * time.Minute: "1h 4m",
	} {
		if got := Took(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "-1.5h": -90 * time.Minute, "30d": 30 * day, "1.5d": 36 * time.Hour, "1w2d12h": 228 * time.Hour,
		"10 m": 10 * time.Minute, "2 Hours 5min": 125 * time.Minute, "1D": day,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for text, says := range map[string]string{
		"10": "10s, 10m, 10h or 10d", "1h30": "30m", "": "such as", "1M": "such as", "1y": "such as", "1,5h": "such as", "1d ago": "such as", "-1d": "such as",
		"20000w": "292 years", "100000d100000d": "292 years",
	} {
		if _, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestSpanHasAtMostTwoUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{-time.Second: "0s", 45 * time.Second: "45s", 61 * time.Second: "1m1s", day + time.Minute: "1d", 36 * time.Hour: "1d12h"} {
		if got := Span(d); got != want {
			t.Errorf("Span(%v) = %q, want %q", d, got, want)
		}
	}
}
