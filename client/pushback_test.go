package client

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/errs"
	"waypoint/protocol"
	"waypoint/test/testcert"
)

// tooMany refuses calls like a node whose caller makes too many.
func tooMany(ctx context.Context, _ string) error {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(protocol.HeaderPushback, "1"))
	return errs.New(errs.Exhausted, "too many calls")
}

func TestCallsBeyondALimitAreRepeatedOnTheSameNode(t *testing.T) {
	t.Parallel()
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	a, b := startNode(t, cert), startNode(t, cert)
	c := newClient(t, Config{Addrs: []string{a.addr, b.addr}, CA: ca.Pin()})
	a.set(func() {
		a.answer = func(ctx context.Context, id string) error {
			if a.calls() < 3 {
				return tooMany(ctx, id)
			}
			return nil
		}
	})
	if got, err := call(t.Context(), c); err != nil || got != a.addr || a.calls() != 3 || b.calls() != 0 {
		t.Errorf("done by %s after %d and %d calls: %v", got, a.calls(), b.calls(), err)
	}
	if a.header(0, protocol.HeaderRequestID) != a.header(2, protocol.HeaderRequestID) {
		t.Error("the request id has changed")
	}

	a.set(func() { a.answer = tooMany })
	c.tuning.unary = 200 * time.Millisecond
	if _, err := call(t.Context(), c); !errs.Is(err, errs.Exhausted) || err.Error() != "too many calls" {
		t.Errorf("in the end it is %v", err)
	}
}
