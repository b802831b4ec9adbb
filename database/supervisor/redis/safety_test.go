package redis

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// world is a member whose surroundings behave arbitrarily. It records what the actions have really done, which the
// supervisor cannot know after a failure, and checks the safety rules without the supervisor's state.
type world struct {
	*rapid.T
	now                        time.Duration
	disk                       disk
	started, primary           bool
	requiresReplica            bool
	serving, eligible          bool
	confirmedAt                time.Duration // when a quorum last named this member, or it was alone
	namedSincePromotion        bool
	hadPrimarysData, compareOK bool
}

func (w *world) chance(label string, oneIn int) bool {
	return rapid.IntRange(1, oneIn).Draw(w.T, label) == oneIn
}

// observe answers what the supervisor needs.
func (w *world) observe(s state) observation {
	w.now += time.Duration(rapid.IntRange(250, 5000).Draw(w.T, "milliseconds")) * time.Millisecond
	if w.started && w.disk.replicated && w.chance("Sentinel changes the role", 8) {
		w.primary = !w.primary
	}
	o := observation{now: w.now, disk: w.disk}
	if w.started && !w.chance("Redis is silent", 10) {
		o.redis = w.drawInfo()
	}
	needed := s.needs(o)
	for range needed.sentinels {
		if !w.chance("Sentinel is silent", 4) {
			o.votes = append(o.votes, rapid.SampledFrom([]vote{{4, 1}, {4, 1}, {4, 1}, {3, 2}, {5, 3}, {6, 1}}).Draw(w.T, "vote"))
		}
	}
	o.peers = askInOrder(needed.peers, w, func() *info {
		return &info{primary: w.chance("peer is primary", 2), requiresReplica: w.chance("peer requires a replica", 2)}
	})
	o.peerDisks = askInOrder(needed.peerDisks, w, func() disk {
		return disk{synced: w.chance("peer has data", 2), position: position{Epoch: rapid.Int64Range(0, 7).Draw(w.T, "epoch"), Run: 1}}
	})
	return o
}

func askInOrder[T any](numbers []int, w *world, answer func() T) map[int]T {
	if len(numbers) == 0 {
		return nil
	}
	answers := map[int]T{}
	for _, number := range numbers {
		if !w.chance("peer is silent", 4) {
			answers[number] = answer()
		}
	}
	return answers
}

func (w *world) drawInfo() *info {
	if !w.primary {
		return &info{follows: 2, linkUp: w.chance("link is up", 3), rewriting: w.chance("rewriting", 4), replicationID: "other"}
	}
	redis := &info{primary: true, requiresReplica: w.requiresReplica, replicationID: "own"}
	if w.chance("has a replica", 3) {
		redis.replicas = map[int]int64{2: 0}
	}
	return redis
}

// hasQuorum reports whether two Sentinels name member 1, and none knows a newer epoch.
func hasQuorum(votes []vote) bool {
	newest, naming := int64(0), 0
	for _, v := range votes {
		newest = max(newest, v.epoch)
	}
	for _, v := range votes {
		if v == (vote{newest, 1}) {
			naming++
		}
	}
	return naming >= 2
}

// note records the facts on which the rules depend.
func (w *world) note(o observation) {
	switch {
	case o.redis == nil:
	case o.redis.primary:
		w.hadPrimarysData = false
		if hasQuorum(o.votes) || !w.disk.replicated && len(o.redis.replicas) == 0 {
			w.confirmedAt = w.now
			w.namedSincePromotion = true
		}
	default:
		w.namedSincePromotion = false
		peer := o.peers[2]
		if o.redis.linkUp && !o.redis.rewriting && peer != nil && peer.primary && peer.requiresReplica {
			w.hadPrimarysData = true
		}
	}
	w.compareOK = w.disk.synced && len(o.peerDisks) > 0
	for _, peer := range o.peerDisks {
		if peer.synced && peer.position.Epoch > w.disk.position.Epoch && w.disk.position.known() {
			w.compareOK = false
		}
	}
}

func (w *world) require(ok bool, rule string) {
	if !ok {
		w.Fatalf("at %s: %s", w.now, rule)
	}
}

func (w *world) apply(a action, o observation) {
	switch a.kind {
	case startAsPrimary:
		w.require(w.disk.synced && hasQuorum(o.votes), "a member starts as the primary only with data and a quorum")
		w.started, w.primary, w.namedSincePromotion = true, true, true
	case startAsReplica:
		w.started = true
	case startServing:
		w.require(w.primary && w.confirmedAt == w.now && w.disk.synced, "only a confirmed primary begins to serve")
		w.serving = true
	case stopServing:
		w.serving = false
	case makeEligible:
		w.require(!w.primary && (w.hadPrimarysData || w.compareOK), "only a replica with current data becomes eligible")
		w.eligible = true
	case makeIneligible:
		w.eligible = false
	case follow:
		w.require(!w.serving, "a primary stops serving before it follows another")
		w.require(w.namedSincePromotion, "a member that was just promoted does not follow the old primary")
		w.primary = false
	case markSynced:
		w.require(w.primary && w.confirmedAt == w.now || w.hadPrimarysData, "only current data is marked")
		w.disk.synced, w.disk.position = true, a.position
	case markReplicated:
		w.disk.replicated = true
	case requireReplica:
		w.require(w.disk.replicated, "the disk says that the data is replicated before a replica can see that")
		w.requiresReplica = true
	}
}

func TestSafetyRulesHoldWhateverHappens(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{T: t}
		rejoining := w.chance("rejoining", 2)
		w.disk = disk{synced: w.chance("has data", 2), replicated: rejoining}
		w.started, w.primary, w.requiresReplica = !rejoining, !rejoining, rejoining
		s, failed := newState(1, rejoining, position{}), false
		for range 80 {
			o := w.observe(s)
			o.lastFailed, failed = failed, false
			w.note(o)
			var actions []action
			s, actions = decide(s, o)
			fenceFailed := false
			for _, a := range actions {
				// If Redis cannot be started, the member ends. Any other action may fail before or after it takes
				// effect.
				failed = w.started && w.chance("the action fails", 8)
				if !failed || w.chance("it takes effect", 2) {
					w.apply(a, o)
				}
				if failed {
					fenceFailed = a.kind == stopServing
					break
				}
			}
			if o.redis != nil && !fenceFailed && w.serving {
				w.require(o.redis.primary, "a replica does not serve")
				w.require(w.now-w.confirmedAt <= confirmationLimit, "a primary without a quorum stops serving")
			}
		}
	})
}
