package serve

import (
	"cmp"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"waypoint/api/policypb"
	"waypoint/errs"
)

const (
	// DefaultTokenCalls is the default of Config.TokenCalls.
	DefaultTokenCalls = 10_000
	// burstSeconds is how many seconds' worth of calls an idle token may make at once.
	burstSeconds = 5
	// openShare limits a token's open calls to one in so many of its calls per second.
	openShare = 5
	// attachedFactor multiplies the limit of open calls for an entrypoint's token, because all instances of a
	// deployment share one token, and each keeps a stream open.
	attachedFactor = 10
	// minSweep is how many tokens must be known before unused ones are forgotten.
	minSweep = 1024
	// pushback tells a refused caller after how many milliseconds to retry.
	pushback = "100"
)

// tokenCalls limits the calls of each token, so that no token can keep the node from serving the others.
type tokenCalls struct {
	perSecond int
	owner     func(tokenID string) string // see state.Tx.QuotaOwner

	mu      sync.Mutex
	byID    map[string]*tokenUse // by the id of a credential
	byOwner map[string]*tokenUse
	sweepAt int // the size of byID at which the next sweep runs
}

// tokenUse counts the calls of all tokens that have the same owner.
type tokenUse struct {
	calls  *tokenCalls
	open   int
	bucket *rate.Limiter
}

func newTokenCalls(perSecond int, owner func(string) string) *tokenCalls {
	return &tokenCalls{
		perSecond: cmp.Or(perSecond, DefaultTokenCalls),
		owner:     owner,
		byID:      map[string]*tokenUse{},
		byOwner:   map[string]*tokenUse{},
		sweepAt:   minSweep,
	}
}

// begin counts a call, or refuses it. Call end on the result when the call ends.
func (t *tokenCalls) begin(id string, caller policypb.Caller) (*tokenUse, error) {
	maxOpen := max(t.perSecond/openShare, 1)
	if caller == policypb.Caller_CALLER_ENTRYPOINT {
		maxOpen *= attachedFactor
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	use := t.byID[id]
	if use == nil {
		use = t.add(id)
	}
	switch {
	case use.open >= maxOpen:
		return nil, errs.New(errs.Exhausted, "the token has %d calls open on this node, and may have no more: "+
			"make fewer at a time, or raise token_calls (%d) on the servers", maxOpen, t.perSecond)
	case !use.bucket.Allow():
		return nil, errs.New(errs.Exhausted, "the token makes too many calls to this node, which takes %d per second: "+
			"make fewer, or raise token_calls on the servers", t.perSecond)
	}
	use.open++
	return use, nil
}

// add links a new credential to the counts of its owner. The caller holds mu.
func (t *tokenCalls) add(id string) *tokenUse {
	if len(t.byID) >= t.sweepAt {
		t.sweep()
	}
	owner := t.owner(id)
	use := t.byOwner[owner]
	if use == nil {
		burst := burstSeconds * min(t.perSecond, math.MaxInt/burstSeconds) // A huge setting must not overflow.
		use = &tokenUse{calls: t, bucket: rate.NewLimiter(rate.Limit(t.perSecond), burst)}
		t.byOwner[owner] = use
	}
	t.byID[id] = use
	return use
}

// sweep forgets the tokens that have no open call and a full bucket: a new entry would be no different.
// The caller holds mu.
func (t *tokenCalls) sweep() {
	now := time.Now() // Both maps must lose the same entries, or an owner could get a second bucket.
	for _, all := range []map[string]*tokenUse{t.byID, t.byOwner} {
		for key, use := range all {
			full := use.bucket.TokensAt(now) >= float64(use.bucket.Burst())
			if use.open == 0 && full {
				delete(all, key)
			}
		}
	}
	t.sweepAt = max(2*len(t.byID), minSweep)
}

// end counts a call as ended. The receiver is nil for a caller without limits.
func (u *tokenUse) end() {
	if u == nil {
		return
	}
	u.calls.mu.Lock()
	defer u.calls.mu.Unlock()
	u.open--
}
