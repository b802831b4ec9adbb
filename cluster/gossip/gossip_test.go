package gossip

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/clusterpb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 20 * time.Second

func start(t *testing.T, id string, known map[string]string, key byte) *Gossip {
	t.Helper()
	g, err := Start(Config{
		NodeID: id, Bind: "127.0.0.1:0", Key: bytes.Repeat([]byte{key}, 32), Profile: "local",
		Logger: hclog.NewNullLogger(), Changed: func() {},
	})
	must.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx, func() map[string]string { return known }) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		g.Stop()
	})
	return g
}

func sees(t *testing.T, g *Gossip, id string, want State) {
	t.Helper()
	wait.For(t, patience, id+" to be "+string(want), func() bool { return g.State(id) == want })
}

func TestNodesSeeEachOtherComeAndGo(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	known := map[string]string{"a": a.Addr()}
	b, c := start(t, "b", known, 1), start(t, "c", known, 1)
	sees(t, a, "b", Alive)
	sees(t, b, "c", Alive)

	must.NoError(t, b.Announce(&clusterpb.Node{Name: "bee", Addr: "b:1"}))
	wait.For(t, patience, "b's address", func() bool { return c.Node("b").GetAddr() == "b:1" })
	if c.Node("b").GetGossipAddr() != b.Addr() {
		t.Errorf("gossip address %q, want %q", c.Node("b").GetGossipAddr(), b.Addr())
	}

	must.NoError(t, b.Leave())
	sees(t, a, "b", Left)
	must.NoError(t, c.Stop())
	sees(t, a, "c", Dead)
	if a.State("d") != Unknown {
		t.Error("a node that never was is not unknown")
	}
}

func TestNodesWithAnotherKeyAreIgnored(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	b := start(t, "b", nil, 2)
	b.join(t.Context(), map[string]string{"a": a.Addr()}, true)
	if a.State("b") != Unknown || b.State("a") != Unknown {
		t.Errorf("they met: %v, %v", a.State("b"), b.State("a"))
	}
}

func TestTheKeyIsReplacedWithoutAPause(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	known := map[string]string{"a": a.Addr()}
	b := start(t, "b", known, 1)
	sees(t, a, "b", Alive)
	sees(t, b, "a", Alive)
	next := bytes.Repeat([]byte{2}, 32)
	for _, g := range []*Gossip{a, b} {
		must.NoError(t, g.ReplaceKey(next))
	}
	if bytes.Equal(a.keys.ring.GetPrimaryKey(), next) {
		t.Error("the new key is used before the others accept it")
	}
	for _, age := range []time.Duration{useAfter, retireAfter} {
		for _, g := range []*Gossip{a, b} {
			g.keys.advance(time.Now().Add(age))
			if !bytes.Equal(g.keys.ring.GetPrimaryKey(), next) {
				t.Error("the new key is not used")
			}
		}
	}
	old := start(t, "old", nil, 1)
	old.join(t.Context(), known, true)
	if a.State("old") != Unknown || old.State("a") != Unknown {
		t.Error("the old key still works")
	}
	// A node that is alone uses a key at once.
	must.NoError(t, old.ReplaceKey(next))
	old.join(t.Context(), known, true)
	sees(t, b, "old", Alive)
	if a.State("b") != Alive || b.State("a") != Alive {
		t.Error("the others have lost each other")
	}
}

func TestTooMuchMetadataIsRefused(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	if err := a.Announce(&clusterpb.Node{Name: strings.Repeat("x", 600)}); err == nil {
		t.Error("600 bytes of metadata were accepted")
	}
}

func TestNodeThatCameBackAtAnotherAddressIsFound(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	c := start(t, "c", map[string]string{"a": a.Addr()}, 1)
	known := map[string]string{"a": a.Addr(), "c": c.Addr()}
	old := start(t, "b", known, 1)
	for _, other := range []*Gossip{a, c} {
		sees(t, other, "b", Alive)
		if other.Claim("b") != nil {
			t.Error("a claim without a conflict")
		}
	}
	old.Stop() // like a crash
	back, err := Start(Config{
		NodeID: "b", Bind: "127.0.0.1:0", Key: bytes.Repeat([]byte{1}, 32), Profile: "wan",
		Logger: hclog.NewNullLogger(), Changed: func() {},
	})
	must.NoError(t, err)
	defer back.Stop()
	must.NoError(t, back.Announce(&clusterpb.Node{Name: "bee", Addr: "b:2"}))
	back.join(t.Context(), known, true)
	for _, other := range []*Gossip{a, c} {
		wait.For(t, patience, "the claim", func() bool {
			return other.Claim("b").GetAddr() == "b:2" || other.Node("b").GetAddr() == "b:2"
		})
	}
	if back.Claim("b") != nil {
		t.Error("a node has a claim for its own id")
	}
}

// The library changes its list of members while others read it.
func TestLeavingWhileOthersChange(t *testing.T) {
	t.Parallel()
	a := start(t, "a", nil, 1)
	b := start(t, "b", map[string]string{"a": a.Addr()}, 1)
	sees(t, a, "b", Alive)
	sees(t, b, "a", Alive)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 5 {
			if err := b.Announce(&clusterpb.Node{Name: strings.Repeat("b", i+1)}); err != nil {
				t.Error(err)
			}
		}
	}()
	for going := true; going; {
		a.sendToAll([]byte("nobody")).Wait()
		select {
		case <-done:
			going = false
		default:
		}
	}
	wait.For(t, patience, "a to leave", func() bool { a.sendToAll([]byte("a")).Wait(); return b.State("a") == Left })
}
