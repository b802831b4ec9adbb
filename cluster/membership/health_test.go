package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/clusterpb"
	"waypoint/cluster/raftnet"
	"waypoint/internal/task"
)

func TestTheLeaderJudgesAFollowerByContactAndLag(t *testing.T) {
	type state struct{ responds, behind, gossipLost bool }
	stateOf := func(h *clusterpb.Health) state { return state{h.GetResponds(), h.GetBehind(), h.GetGossipLost()} }
	began := time.Now()

	// Each fault changes what the leader sees of a healthy follower, once a second for half a minute.
	for name, c := range map[string]struct {
		fault func(o *observation)
		want  state
	}{
		"none":                 {func(*observation) {}, state{responds: true}},
		"always a bit behind":  {func(o *observation) { o.contact.LastLog -= 20 }, state{responds: true}},
		"Raft's port closed":   {func(o *observation) { o.contact.At, o.isConnected = began, false }, state{}},
		"only Raft is silent":  {func(o *observation) { o.contact.At = began }, state{}},
		"a busy moment":        {func(o *observation) { o.contact.At = o.now.Add(-2 * time.Second) }, state{responds: true}},
		"only heartbeats":      {func(o *observation) { o.contact.LastLog = 100 }, state{responds: true, behind: true}},
		"gossip's port closed": {func(o *observation) { o.isInGossip = false }, state{responds: true, gossipLost: true}},
		"just back": {func(o *observation) {
			o.isInGossip, o.contact.LastLog = false, 100
			if o.now.Sub(began) < 28*time.Second {
				o.contact.At, o.isConnected = time.Time{}, false
			}
		}, state{responds: true}},
	} {
		f := newFollower(began)
		var got *clusterpb.Health
		for second := range 30 {
			now, index := began.Add(time.Duration(second)*time.Second), uint64(100+10*second)
			o := observation{
				now: now, contact: raftnet.Contact{At: now, LastLog: index}, lastIndex: index, isInGossip: true, isConnected: true,
				window: time.Second, silenceLimit: 3 * time.Second,
			}
			c.fault(&o)
			got = f.judge(o)
		}
		if stateOf(got) != c.want {
			t.Errorf("%s: the health is %+v, want %+v", name, stateOf(got), c.want)
		}
	}
}

func TestOnlyATroubleThatLastsCutsANodeOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(3*time.Second, hclog.NewNullLogger())
		for i, step := range []struct {
			trouble string
			want    bool // after two more seconds
		}{{"no leader", false}, {"", false}, {"no leader", false}, {"behind", true}, {"behind", true}, {"", false}} {
			c.observe(step.trouble)
			<-time.After(2 * time.Second)
			if got := task.IsClosed(c.channel()); got != step.want {
				t.Errorf("after step %d, being cut off is %v, want %v", i, got, step.want)
			}
		}
	})
}
