package entrypoint

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/wait"
)

// Another node may accept what one refuses.
func TestRefusalsOfEveryKindAreRetried(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{
		"revoked":    errs.New(errs.Unauthenticated, "the token was revoked"),
		"not yours":  errs.New(errs.PermissionDenied, "this token is not for that"),
		"unknown":    errs.New(errs.NotFound, "this node knows no such deployment"),
		"version":    errs.New(errs.Protocol, "entrypoint protocol out of range"),
		"invalid":    errs.New(errs.Invalid, "hello is wrong"),
		"too many":   errs.New(errs.Exhausted, "too many instances"),
		"unknown to": errs.New(errs.Unimplemented, "no such method"),
		"conflict":   errs.New(errs.Conflict, "somebody else is this instance"),
		"internal":   fmt.Errorf("a defect"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := homes(t, 1)
			h[0].set(func() { h[0].refuse = refusal })
			p := start(t, options{servers: h, wait: time.Millisecond}, "sh", "-c", runsUntilTerm)
			h[0].until("three tries", func() bool { return h[0].tries >= 3 })
			h[0].set(func() { h[0].refuse = nil })
			h[0].until("the attach", func() bool { return len(h[0].hellos) == 1 })
			if runs := p.runs(); len(runs) > 1 {
				t.Errorf("%q", runs)
			}
		})
	}
}

func TestErrorIsLoggedOncePerAttach(t *testing.T) {
	t.Parallel()
	h := homes(t, 1)
	refuse := func() {
		h[0].set(func() {
			h[0].refuse, h[0].tries = errs.New(errs.Unauthenticated, "the token was revoked, try %d", h[0].tries), 0
		})
	}
	refuse()
	p := start(t, options{servers: h, wait: time.Millisecond}, "sh", "-c", runsUntilTerm)
	for round := range 2 {
		h[0].until("three tries", func() bool {
			h[0].refuse = errs.New(errs.Unauthenticated, "the token was revoked, try %d", h[0].tries)
			return h[0].tries >= 3
		})
		h[0].set(func() { h[0].refuse = nil })
		h[0].until("the attach", func() bool { return len(h[0].attached) == 1 })
		wait.For(t, testTimeout, "the entrypoint to know it", func() bool {
			return strings.Count(p.err.String(), "connected to the cluster: server") == round+1
		})
		if got := strings.Count(p.err.String(), "the token was revoked"); got != round+1 {
			t.Errorf("logged %d times after %d attaches", got, round+1)
		}
		refuse()
		h[0].set(func() { close(h[0].end); h[0].end = make(chan struct{}) })
	}
}
