package daemon

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/command/cli"
	"waypoint/internal/sdnotify"
	"waypoint/test/must"
)

func TestTheWatchdogIsAnsweredOnlyAfterACheck(t *testing.T) {
	address := filepath.Join(t.TempDir(), "s")
	manager, err := net.ListenPacket("unixgram", address)
	must.NoError(t, err)
	t.Cleanup(func() { manager.Close() })
	env := &cli.Env{Environ: []string{sdnotify.Variable + "=" + address, "WATCHDOG_USEC=4000"}}

	ready, results := make(chan struct{}), make(chan error)
	close(ready)
	check := func(context.Context) error {
		select {
		case err := <-results:
			return err
		case <-t.Context().Done():
			return t.Context().Err()
		}
	}
	p := &process{ready: ready, check: check, logger: hclog.NewNullLogger()}
	t.Cleanup(p.answerWatchdog(context.Background(), env))

	// Each result is taken only when the one before has had its effect.
	hangs := errors.New("it hangs")
	for _, result := range []error{hangs, nil, hangs, hangs} {
		results <- result
	}
	must.NoError(t, sdnotify.Send(address, "END"))

	must.NoError(t, manager.SetReadDeadline(time.Now().Add(time.Minute)))
	for _, want := range []string{sdnotify.Alive, "END"} {
		message := make([]byte, 100)
		n, _, err := manager.ReadFrom(message)
		must.NoError(t, err)
		if got := string(message[:n]); got != want {
			t.Fatalf("systemd has got %q, want %q", got, want)
		}
	}
}
