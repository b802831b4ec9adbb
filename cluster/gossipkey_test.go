package cluster

import (
	"bytes"
	"os"
	"testing"

	"waypoint/cluster/datadir"
	"waypoint/cluster/gossip"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// gossipKey returns the key in the node's data directory.
func (m *member) gossipKey() []byte {
	m.t.Helper()
	material, _, err := datadir.Peek(m.cfg.DataDir)
	must.NoError(m.t, err)
	return material.GossipKey
}

func TestTheGossipKeyIsReplacedWhenANodeIsRemoved(t *testing.T) {
	t.Parallel()
	all := three(t)
	all = append(all, all[0].join("d"))
	voters(t, all, 4)
	lead, rest := leader(t, all)
	away, removed, alive := rest[0], rest[1], rest[2]
	old := lead.gossipKey()
	conn, err := removed.Peers.DialRaft(lead.Self.GetId(), patience)
	must.NoError(t, err)
	defer conn.Close()

	away.crash()
	must.NoError(t, lead.remove(removed.Self.GetId(), false))
	for _, m := range []*member{lead, alive} {
		wait.For(t, patience, m.cfg.Name+" to get another key", func() bool { return !bytes.Equal(m.gossipKey(), old) })
	}
	if !bytes.Equal(lead.gossipKey(), alive.gossipKey()) {
		t.Error("they have different keys")
	}
	if isOpen(conn, patience) {
		t.Error("the Raft connection of the removed node is still open")
	}
	removed.endsRemoved()
	if !bytes.Equal(removed.gossipKey(), old) {
		t.Error("the removed node has the new key")
	}

	// The others have forgotten the key of a node that was away for long.
	must.NoError(t, os.WriteFile(away.cfg.DataDir+"/gossip.key", bytes.Repeat([]byte("5a"), datadir.GossipKeySize), 0o600))
	back := away.again().ready()
	wait.For(t, patience, "it to be found", func() bool { return lead.gossip.State(back.Self.GetId()) == gossip.Alive })
	if !bytes.Equal(back.gossipKey(), lead.gossipKey()) {
		t.Error("it has another key")
	}
}
