package cluster

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"waypoint/internal/wait"
)

func TestThreeNodesBecomeVotersAndShareState(t *testing.T) {
	t.Parallel()
	all := three(t)
	for _, writer := range all {
		name := "by-" + writer.cfg.Name
		if writer.apply(name).GetIndex() == 0 {
			t.Error("the result has no index")
		}
		if !writer.sees(name) {
			t.Errorf("%s has not applied its own change", writer.cfg.Name)
		}
		for _, reader := range all {
			reader.reads(name)
		}
	}
}

// A follower does not call another until that one leads.
func TestFollowersAreConnectedBeforeTheyNeedIt(t *testing.T) {
	t.Parallel()
	all := three(t)
	ready := func(from, to *member) bool {
		conn, err := from.Peers.Peer(to.Self.GetId())
		return err == nil && conn.(*grpc.ClientConn).GetState() == connectivity.Ready
	}
	_, rest := leader(t, all)
	for range 2 {
		for i, from := range rest {
			wait.For(t, patience, from.cfg.Name+" to be connected", func() bool { return ready(from, rest[1-i]) })
		}
		rest[1].crash()
		rest[1] = rest[1].again().ready()
	}
}
