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
	// stateShare limits what a token may have added lately to one part in stateShare of the free space.
	stateShare = 4
	// shareAge is how fast the bytes that a token has added stop counting against it. They decay
	// exponentially, so that after shareAge about a third of them still count.
	shareAge = 24 * time.Hour
	// instanceShareAge replaces shareAge for the records of instances, which the leader removes soon after they end.
	instanceShareAge = time.Hour
	// minOwners is how many shares there must be before sweep removes the shares that are almost empty.
	minOwners = 1024
)

// shares records how many bytes each token has added to the state lately. It is not part of the state, because
// only Check uses it. All nodes apply the same log, so a new leader knows the shares too.
type shares struct {
	mu      sync.Mutex
	byOwner map[shareKey]*share
	sweepAt int
}

// shareKey names a share. Commands that may be part of deleting something have a separate share, so that
// a user who has added too much can still delete it.
type shareKey struct {
	owner   string // see state.Tx.QuotaOwner
	reserve bool
}

type share struct {
	bytes float64
	at    time.Time     // when bytes was last updated
	age   time.Duration // shareAge or instanceShareAge
}

// shareOf returns the share that a command counts against, and how fast that share decays.
// The commands of servers count against no share.
func shareOf(tx *state.Tx, command *commandpb.Command) (key shareKey, age time.Duration) {
	if attach := command.GetInstanceAttach(); attach != nil {
		return shareKey{owner: tx.Deployment(attach.GetInstance().GetDeploymentId()).GetTokenId()}, instanceShareAge
	}
	id := command.GetTokenId()
	if _, isNode := commandpb.NodeOf(id); isNode || id == "" {
		return shareKey{}, 0
	}
	return shareKey{owner: tx.QuotaOwner(id), reserve: needOf(command) == needsReserve}, shareAge
}

// add notes that a command has changed the size of the state.
func (s *shares) add(tx *state.Tx, command *commandpb.Command, bytes int64, now time.Time) {
	if bytes == 0 {
		return
	}
	key, age := shareOf(tx, command)
	if key.owner == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	used := s.byOwner[key]
	if used == nil {
		s.sweep(now)
		used = &share{at: now, age: age}
		s.byOwner[key] = used
	}
	used.bytes = max(used.bytesAt(now)+float64(bytes), 0)
	used.at = now
}

// sweep removes the shares that are almost empty, if there are many shares. The caller holds mu.
func (s *shares) sweep(now time.Time) {
	if len(s.byOwner) < max(s.sweepAt, minOwners) {
		return
	}
	for key, used := range s.byOwner {
		if used.bytesAt(now) < 1<<10 {
			delete(s.byOwner, key)
		}
	}
	s.sweepAt = 2 * len(s.byOwner)
}

// bytesAt returns how many bytes still count at the given time.
func (s *share) bytesAt(now time.Time) float64 {
	return s.bytes * math.Exp(-max(now.Sub(s.at), 0).Seconds()/s.age.Seconds())
}

// used returns how much of a share is in use.
func (s *shares) used(key shareKey, now time.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if used := s.byOwner[key]; used != nil {
		return int64(used.bytesAt(now))
	}
	return 0
}

// checkShare refuses a command that adds to the state if its token has used up its share of the free space,
// so that room is left for others.
func (f *FSM) checkShare(command *commandpb.Command, free int64, now time.Time) error {
	key, _ := shareOf(f.store.Read(), command)
	used := f.shares.used(key, now)
	if limit := (free + used) / stateShare; used >= limit {
		return errs.New(errs.Exhausted, "the token has added %d KiB to the state of the cluster lately, "+
			"and may add %d KiB, a quarter of what was free: "+
			"delete what is not needed, wait some hours, or raise state_limit (%d MiB) on all servers",
			used>>10, limit>>10, f.MaxState>>20)
	}
	return nil
}

// checkInstance refuses the record of a new instance if its deployment has added too many records lately.
// It does not refuse because the state is full, since apps must keep running.
func (f *FSM) checkInstance(command *commandpb.Command, now time.Time) error {
	tx := f.store.Read()
	if tx.Instance(command.GetInstanceAttach().GetInstance().GetId()) != nil {
		return nil
	}
	key, _ := shareOf(tx, command)
	used := f.shares.used(key, now)
	if limit := f.MaxState / stateShare; used >= limit {
		return errs.New(errs.Exhausted, "the records of the deployment's new instances have %d MiB, and may have %d: "+
			"wait an hour, or raise state_limit (%d MiB) on all servers", used>>20, limit>>20, f.MaxState>>20)
	}
	return nil
}
