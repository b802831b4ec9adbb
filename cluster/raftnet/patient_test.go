package raftnet

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/test/must"
)

func TestADeadlineMovesOnlyWhileAWriteMakesProgress(t *testing.T) {
	const steps, patience = 100, 5 * time.Second
	for name, c := range map[string]struct {
		taken   int // steps that the follower reads, one a second
		wantErr error
		wantEnd time.Duration
	}{
		"a slow link":           {steps, nil, steps * time.Second},
		"a follower that hangs": {20, os.ErrDeadlineExceeded, 20*time.Second + patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			go func() {
				for range c.taken {
					<-time.After(time.Second)
					_, _ = io.CopyN(io.Discard, far, progressStep)
				}
				_, _ = far.Write([]byte("!")) // The writer's result shows whether this has worked.
			}()

			conn, began := &patientConn{Conn: near, patience: patience}, time.Now()
			must.NoError(t, conn.SetDeadline(began.Add(patience)))
			_, err := conn.Write(make([]byte, steps*progressStep))
			if err == nil {
				_, err = conn.Read(make([]byte, 1))
			}
			if !errors.Is(err, c.wantErr) || time.Since(began) != c.wantEnd {
				t.Errorf("%s: the message ends with %v after %s, want %v after %s", name, err, time.Since(began), c.wantErr, c.wantEnd)
			}
		})
	}
}
