package liveness

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyASilentConnectionIsClosed(t *testing.T) {
	const untilTheEnd = time.Minute
	for name, c := range map[string]struct {
		asks        bool
		answerAfter time.Duration
		lasts       time.Duration
	}{
		"quick answers":     {true, 0, untilTheEnd},
		"slow answers":      {true, 2900 * time.Millisecond, untilTheEnd},
		"no answer":         {true, time.Hour, 5 * time.Second},
		"nothing was asked": {false, time.Hour, untilTheEnd},
	} {
		synctest.Test(t, func(t *testing.T) {
			var m Monitor
			near, far := net.Pipe()
			conn := m.Track(near)
			time.AfterFunc(untilTheEnd, func() { far.Close() })
			probe := func(ctx context.Context) bool {
				time.AfterFunc(c.answerAfter, func() { _, _ = far.Write([]byte{0}) })
				<-ctx.Done()
				return c.asks
			}
			go m.Run(t.Context(), Config{Interval: time.Second, Probe: probe, OnSilence: func() {}})
			begun := time.Now()
			_, _ = io.Copy(io.Discard, conn)
			if lasted := time.Since(begun); lasted != c.lasts {
				t.Errorf("%s: the connection lasted %s, want %s", name, lasted, c.lasts)
			}
		})
	}
}
