package serve_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/metadata"

	"waypoint/api/authpb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/serve"
)

func withCalls(perSecond int) func(*serve.Config) {
	return func(cfg *serve.Config) { cfg.TokenCalls = perSecond }
}

func TestCallsOfATokenAreLimited(t *testing.T) {
	f := rpctest.New(t)
	var lines wait.Buffer
	server := f.ServeWith(func(cfg *serve.Config) {
		cfg.TokenCalls = 1
		cfg.Audit = func(line []byte) { _, _ = lines.Write(line) }
	}, &project{list: func(context.Context) error { return nil }})
	_, text := f.Token(authpb.TokenKind_TOKEN_KIND_USER, "thief")
	thief := server.Dial(text)
	var trailer metadata.MD
	var err error
	for calls := 0; err == nil && calls < 1000; calls++ {
		_, trailer, err = list(t, thief)
	}
	rpctest.WantError(t, err, errs.Exhausted, "1 per second", "token_calls")
	if len(trailer.Get(protocol.HeaderPushback)) != 1 {
		t.Errorf("the trailer %v does not say that the call can be repeated", trailer)
	}
	if strings.Contains(lines.String(), "exhausted") {
		t.Errorf("the refused call is in the audit log: %s", lines.String())
	}
	if _, _, err := list(t, server.Dial(f.User)); err != nil {
		t.Errorf("another token: %v", err)
	}
}

func TestOpenCallsOfATokenAreLimited(t *testing.T) {
	f := rpctest.New(t)
	entered, release := make(chan struct{}), make(chan struct{})
	server := f.ServeWith(withCalls(20), &project{list: func(context.Context) error {
		entered <- struct{}{}
		<-release
		return nil
	}})
	conn := server.Dial(f.User)
	var open sync.WaitGroup
	for range 4 { // a fifth
		open.Go(func() {
			if _, _, err := list(t, conn); err != nil {
				t.Errorf("a call below the limit: %v", err)
			}
		})
		<-entered
	}
	_, _, err := list(t, conn)
	rpctest.WantError(t, err, errs.Exhausted, "4 calls open", "token_calls (20)")
	close(release)
	open.Wait()
	open.Go(func() { <-entered })
	if _, _, err := list(t, conn); err != nil {
		t.Errorf("after the others have ended: %v", err)
	}
	open.Wait()
}

func TestNodesAreNotLimited(t *testing.T) {
	f := rpctest.New(t)
	server := f.ServeWith(withCalls(1), &project{list: func(context.Context) error { return nil }})
	node := server.DialNode("01JZ0000000000000000000001")
	for range 20 {
		if _, _, err := list(t, node); errs.Is(err, errs.Exhausted) {
			t.Fatal(err)
		}
	}
}
