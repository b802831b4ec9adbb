package entrypoint

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/test/must"
)

// TestCommandGetsItsSignalAfterItsRequests stops entrypoints whose commands have requests.
func TestCommandGetsItsSignalAfterItsRequests(t *testing.T) {
	t.Parallel()
	const killed = 128 + int(syscall.SIGKILL)
	for name, tt := range map[string]struct {
		next  func(*home, *program)
		grace time.Duration // at most half of it is for the requests
		code  int
	}{
		"the requests end": {func(h *home, _ *program) {
			h.broadcast(&entrypointpb.Down{Kind: &entrypointpb.Down_Drained{Drained: true}})
		}, time.Minute, 0},
		"they do not end": {func(*home, *program) {}, 4 * time.Second, 0},
		"a second signal": {func(_ *home, p *program) { p.signal(syscall.SIGTERM) }, time.Minute, 0},
		"the command ends": {func(h *home, _ *program) {
			h.set(func() { must.NoError(t, syscall.Kill(int(h.child.GetPid()), syscall.SIGKILL)) })
		}, time.Minute, killed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := homes(t, 1)[0]
			h.set(func() { h.config, h.drains = config(1), true })
			p := start(t, options{servers: []*home{h}, grace: tt.grace}, os.Args[0], asEcho)
			p.waitForStdout("ready")
			p.signal(syscall.SIGTERM)
			h.until("the report that it is stopping", func() bool { return h.child.GetStopping() && h.child.GetPid() != 0 })
			if strings.Contains(p.out.String(), "got") {
				t.Error("the command has a signal already")
			}
			tt.next(h, p)
			if got := p.code(); got != tt.code || got == 0 && !strings.Contains(p.out.String(), "got 15.") {
				t.Errorf("exit status %d, output %q", got, p.out.String())
			}
			h.until("the goodbye", func() bool { return h.goodbye.GetAsked() })
		})
	}
}
