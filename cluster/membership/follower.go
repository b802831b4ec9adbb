package membership

import (
	"time"

	"waypoint/api/clusterpb"
	"waypoint/cluster/raftnet"
)

const (
	// behindAfter is how old an entry may be that a healthy follower lacks. A number of entries would not do: in a
	// quiet cluster, a follower that gets only heartbeats lacks few.
	behindAfter = 10 * time.Second
	// gossipLostAfter is longer than gossip needs to find a server again that Raft reaches.
	gossipLostAfter = 20 * time.Second
)

// observation is what the leader knows of a follower at one moment.
type observation struct {
	now                     time.Time
	contact                 raftnet.Contact
	lastIndex               uint64 // of the leader's log
	isInGossip, isConnected bool
	window, silenceLimit    time.Duration // those of consensus.Replica
}

// follower is what the leader remembers of a follower during one term.
type follower struct {
	firstSeen time.Time
	target    uint64    // the end of the leader's log when the follower last reached the previous target
	targetSet time.Time // when that was
	gossipOK  time.Time // when gossip last agreed with Raft
}

func newFollower(now time.Time) *follower {
	return &follower{firstSeen: now, targetSet: now, gossipOK: now}
}

// judge takes the next observation, and returns the follower's health.
func (f *follower) judge(o observation) *clusterpb.Health {
	health := &clusterpb.Health{FromLeader: true}
	silence := o.now.Sub(o.contact.At)
	if !o.contact.At.IsZero() {
		health.LastContactMs = uint64(max(silence.Milliseconds(), 1))
		health.Lag = o.lastIndex - min(o.contact.LastLog, o.lastIndex)
	}

	// A server whose connection is open may only be busy, or not have heard of this leader yet.
	mayStillAnswer := o.isConnected && min(silence, o.now.Sub(f.firstSeen)) < o.silenceLimit
	health.Responds = silence < o.window || mayStillAnswer

	// A server that comes back gets time to catch up, and to rejoin the gossip.
	if o.contact.LastLog >= f.target || !health.Responds {
		f.target, f.targetSet = o.lastIndex, o.now
	}
	if o.isInGossip || !health.Responds {
		f.gossipOK = o.now
	}
	health.Behind = o.now.Sub(f.targetSet) > behindAfter
	health.GossipLost = o.now.Sub(f.gossipOK) > gossipLostAfter
	return health
}
