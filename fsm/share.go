package fsm

import (
	"math"
	"sync"
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const (
	// stateShare is the part of the free space that the holder of a token may use before what it has added is forgotten.
	stateShare = 4
	// shareAge is how long it takes to forget two thirds of what a token has added.
	shareAge = 24 * time.Hour
	// instanceShareAge is the same for the records of instances, which the leader removes soon after their end.
	instanceShareAge = time.Hour
	// minOwners is the number of tokens from which on those that have added next to nothing are forgotten.
	minOwners = 1024
)

// shares is how many bytes each token has added to the state lately. It is no part of the state, as only Check uses
// it. But all nodes apply the same log, so a new leader knows it too.
type shares struct {
	mu      sync.Mutex
	byOwner map[shareKey]*share
	sweepAt int
}

// shareKey names a share. What may be part of deleting has one of its own, so that whoever has added too much can
// delete it.
type shareKey struct {
	owner   string // see state.Tx.QuotaOwner
	reserve bool
}

type share struct {
	bytes float64
	at    time.Time // when bytes was right
	age   time.Duration
}

// shareOf returns which share a command uses, and in what time that is forgotten. Servers have none.
func shareOf(tx *state.Tx, command *commandpb.Command) (of shareKey, age time.Duration) {
	if attach := command.GetInstanceAttach(); attach != nil {
		return shareKey{owner: tx.Deployment(attach.GetInstance().GetDeploymentId()).GetTokenId()}, instanceShareAge
	}
	id := command.GetTokenId()
	if _, isNode := commandpb.NodeOf(id); isNode || id == "" {
		return shareKey{}, 0
	}
	return shareKey{tx.QuotaOwner(id), needOf(command) == reserve}, shareAge
}

// add notes that a command has changed the size of the state.
func (s *shares) add(tx *state.Tx, command *commandpb.Command, bytes int64, now time.Time) {
	if bytes == 0 {
		return
	}
	of, age := shareOf(tx, command)
	if of.owner == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	used := s.byOwner[of]
	if used == nil {
		s.sweep(now)
		used = &share{at: now, age: age}
		s.byOwner[of] = used
	}
	used.bytes, used.at = max(used.after(now)+float64(bytes), 0), now
}

// sweep forgets tokens. The caller holds mu.
func (s *shares) sweep(now time.Time) {
	if len(s.byOwner) < max(s.sweepAt, minOwners) {
		return
	}
	for of, used := range s.byOwner {
		if used.after(now) < 1<<10 {
			delete(s.byOwner, of)
		}
	}
	s.sweepAt = 2 * len(s.byOwner)
}

// after returns how much is not forgotten yet.
func (s *share) after(now time.Time) float64 {
	return s.bytes * math.Exp(-max(now.Sub(s.at), 0).Seconds()/s.age.Seconds())
}

// used returns how much of a share is in use.
func (s *shares) used(of shareKey, now time.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if used := s.byOwner[of]; used != nil {
		return int64(used.after(now))
	}
	return 0
}

// checkShare refuses a command that adds to the state if the same token has used its share of the free space, so that
// it leaves room for others.
func (f *FSM) checkShare(command *commandpb.Command, free int64, now time.Time) error {
	of, _ := shareOf(f.store.Read(), command)
	used := f.shares.used(of, now)
	if limit := (free + used) / stateShare; used >= limit {
		return errs.New(errs.Exhausted, "the token has added %d KiB to the state of the cluster lately, and may add %d KiB, "+
			"a quarter of what was free: delete what is not needed, wait some hours, or raise state_limit (%d MiB) on all servers",
			used>>10, limit>>10, f.MaxState>>20)
	}
	return nil
}

// checkInstance refuses the record of a new instance if there are too many of its deployment. A full state does not
// matter here: apps go on.
func (f *FSM) checkInstance(command *commandpb.Command, now time.Time) error {
	tx := f.store.Read()
	if tx.Instance(command.GetInstanceAttach().GetInstance().GetId()) != nil {
		return nil
	}
	of, _ := shareOf(tx, command)
	if used, limit := f.shares.used(of, now), f.MaxState/stateShare; used >= limit {
		return errs.New(errs.Exhausted, "the records of the deployment's new instances have %d MiB, and may have %d: "+
			"wait an hour, or raise state_limit (%d MiB) on all servers", used>>20, limit>>20, f.MaxState>>20)
	}
	return nil
}
