package entrypoint

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// With a healthy server the child starts soon, and with its configuration.
func TestFailOpenHealthy(t *testing.T) {
	d := deploy(t)
	p := start(t, launch{env: d.env(d.s.addr)}, built.child, "say", fmt.Sprint(childExitCode))
	first := p.waitForStart(1)
	if first.text != d.greeting || first.after > startLimit/2 {
		t.Errorf("the child was started after %s with %q", first.after, first.text)
	}
	p.waitForStdout("ready")
	p.signal(15)
	if got := p.code(); got != childExitCode {
		t.Errorf("exit status %d", got)
	}
	p.checkOutput()
	t.Logf("%-36s child after %s, with its configuration", "healthy server", first.after.Round(time.Millisecond))
}

func TestFailOpenWithRequiredConfiguration(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	n := newNetwork(t, "")
	attempts := watch(t, n, connections, 1, 200*time.Millisecond)
	p := start(t, launch{network: n, env: d.env("127.0.0.1"+port, "WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG=1")},
		built.child, "say", fmt.Sprint(childExitCode))
	attempts.await(p, 1)
	p.until("an attempt after the time limit of others", func() bool {
		at := attempts.times()
		return at[len(at)-1].Sub(p.began) > startLimit
	})
	if got := p.out.String(); got != "" {
		t.Errorf("the child was started without its configuration: %q", got)
	}
	open(t, n.listen("127.0.0.1"+port), forward(d.s.addr, 0))
	first := p.waitForStart(1)
	if first.text != d.greeting {
		t.Errorf("the child was started with %q", first.text)
	}
	p.waitForStdout("ready")
	p.signal(15)
	if got := p.code(); got != childExitCode {
		t.Errorf("exit status %d", got)
	}
	p.checkOutput()
	t.Logf("%-36s child after %s, with its configuration, %d attempts", "configuration required",
		first.after.Round(time.Millisecond), len(attempts.times()))
}

func TestFailOpenDisabledNeverConnects(t *testing.T) {
	d := deploy(t)
	n := newNetwork(t, "")
	open(t, n.listen("127.0.0.1"+port), forward(d.s.addr, 0))
	p := start(t, launch{network: n, env: d.env("127.0.0.1"+port, "WAYPOINT_ENTRYPOINT_DISABLE=1")},
		built.child, "say", fmt.Sprint(childExitCode))
	first := p.waitForStart(1)
	if first.text != "" || first.after > startLimit/2 {
		t.Errorf("the child was started after %s with %q", first.after, first.text)
	}
	p.waitForStdout("ready")
	p.signal(15)
	if got := p.code(); got != childExitCode {
		t.Errorf("exit status %d", got)
	}
	p.checkOutput()
	if asked := n.counter(connections); asked != 0 {
		t.Errorf("%d connections were asked for", asked)
	}
	t.Logf("%-36s child after %s, no connection", "disabled", first.after.Round(time.Millisecond))
}

// Entrypoints that fail at the same time must not retry at the same time.
func TestFailOpenAttemptsHaveJitter(t *testing.T) {
	t.Parallel()
	const programs = 6
	const spread = 100 * time.Millisecond // over all gaps together; without jitter it is a few milliseconds
	d := deploy(t)
	var started []*program
	var watched []*attempts
	for range programs {
		n := newNetwork(t, "")
		watched = append(watched, watch(t, n, connections, 1, 10*time.Millisecond))
		started = append(started, start(t, launch{network: n, env: d.env("127.0.0.1" + port)}, "sleep", "60"))
	}
	gaps := make([][]time.Duration, programs)
	for i, attempts := range watched {
		attempts.await(started[i], enoughAttempts+1)
		gaps[i] = attempts.gaps()
	}
	var total time.Duration
	for i := range enoughAttempts {
		var each []time.Duration
		for _, g := range gaps {
			each = append(each, g[i])
		}
		total += slices.Max(each) - slices.Min(each)
		t.Logf("gap %d: %s", i+1, each)
	}
	if total < spread {
		t.Errorf("the gaps of %d entrypoints differ by only %s", programs, total)
	}
}
