package client

import (
	"context"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/errs"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

func TestAMethodThatWaitsHasMoreTime(t *testing.T) {
	ca := testcert.NewCA(t)
	a := startNode(t, ca.Issue(t, "server.c1"))
	c := newClient(t, Config{Addrs: []string{a.addr}, CA: ca.Pin()})
	left := make(chan time.Duration, 1)
	a.set(func() {
		a.answer = func(ctx context.Context, _ string) error {
			end, _ := ctx.Deadline()
			left <- time.Until(end)
			return nil
		}
	})
	_, err := clusterpb.NewClusterClient(c.Conn()).CreateJoinToken(t.Context(), &clusterpb.CreateJoinTokenRequest{}, Waits(time.Minute))
	must.NoError(t, err)
	if got := <-left; got < 50*time.Second {
		t.Errorf("the node has %s, want a minute", got)
	}
}

func TestARetryLimitReplacesTheDefault(t *testing.T) {
	t.Parallel()
	ca := testcert.NewCA(t)
	n := startNode(t, ca.Issue(t, "server.c1"))
	c := newClient(t, Config{Addrs: []string{n.addr}, CA: ca.Pin()})
	c.tuning.unary = time.Nanosecond
	if _, err := call(t.Context(), c); err == nil {
		t.Fatal("the default limit has not ended the call")
	}
	n.set(func() {
		n.answer = func(context.Context, string) error {
			if n.calls() < 3 {
				return errs.New(errs.Unavailable, "no leader at the moment")
			}
			return nil
		}
	})
	_, err := call(WithRetryLimit(t.Context(), time.Minute), c)
	must.NoError(t, err)
}
