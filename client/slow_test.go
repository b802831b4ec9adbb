package client

import (
	"context"
	"testing"
	"time"

	"waypoint/api/logspb"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

func TestASlowCallMovesOnlyToANodeThatCanDoBetter(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	for name, c := range map[string]struct {
		hangs, isLeaderless, otherIsLeaderless bool
		wantMove                               bool
	}{
		"its node hangs":         {hangs: true, wantMove: true},
		"its node has no leader": {isLeaderless: true, wantMove: true},
		"no node has a leader":   {isLeaderless: true, otherIsLeaderless: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own, other := startNode(t, cert), startNode(t, cert)
			client := newClient(t, Config{Addrs: []string{own.addr, other.addr}, CA: ca.Pin()})
			client.tuning.try, client.tuning.unary, client.tuning.slow = time.Hour, time.Minute, 20*time.Millisecond
			_, err := call(t.Context(), client)
			must.NoError(t, err)

			takes, want := 500*time.Millisecond, own
			if c.wantMove {
				takes, want = time.Hour, other
			}
			other.set(func() { other.leaderless = c.otherIsLeaderless })
			own.set(func() {
				own.hangs, own.leaderless = c.hangs, c.isLeaderless
				own.answer = func(ctx context.Context, _ string) error { return task.Sleep(ctx, takes) }
			})
			if got, err := call(t.Context(), client); err != nil || got != want.addr {
				t.Fatalf("the call is answered by %s, %v; want %s", got, err, want.addr)
			}
			if got, first := want.header(want.calls()-1, protocol.HeaderRequestID), own.header(1, protocol.HeaderRequestID); got != first {
				t.Errorf("the request ID is %s, want that of the first try, %s", got, first)
			}
		})
	}
}

func TestAStreamThatPrefersALeaderMovesOnlyToANodeWithOne(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	for name, hasQuorum := range map[string]bool{"another node has a leader": true, "no node has one": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own, other := startNode(t, cert), startNode(t, cert)
			for _, n := range []*node{own, other} {
				n.set(func() {
					n.leaderless = n == own || !hasQuorum
					n.stream = func(logspb.Logs_StreamServer) error { return nil }
				})
			}
			client := newClient(t, Config{Addrs: []string{own.addr, other.addr}, CA: ca.Pin()})
			client.tuning.stagger = time.Hour // so that the first connection is to own

			_, err := logspb.NewLogsClient(client.Conn()).Stream(PreferLeader(t.Context()), &logspb.StreamRequest{})
			must.NoError(t, err)

			want := own.addr
			if hasQuorum {
				want = other.addr
			}
			if got := client.Current(); got != want {
				t.Errorf("the stream goes to %s, want %s", got, want)
			}
		})
	}
}
