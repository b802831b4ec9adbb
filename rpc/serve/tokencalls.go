package serve

import (
	"cmp"
	"math"
	"sync"

	"golang.org/x/time/rate"

	"waypoint/api/policypb"
	"waypoint/errs"
)

const (
	// DefaultTokenCalls is the default of Config.TokenCalls.
	DefaultTokenCalls = 10_000
	// burstSeconds is for how many seconds a token may do without calls, and make them later at once.
	burstSeconds = 5
	// openShare is the part of the calls per second that may be open at the same time.
	openShare = 5
	// attachedFactor is how many times as many calls an entrypoint's token may have open: all instances of the
	// deployment have the same, and a stream each.
	attachedFactor = 10
	// minSweep is the number of tokens from which on those that are not used anymore are forgotten.
	minSweep = 1024
	// pushback is after how many milliseconds a refused call can be repeated.
	pushback = "100"
)

// tokenCalls limits the calls of each token, so that one cannot keep the node from serving the others.
type tokenCalls struct {
	perSecond int
	owner     func(tokenID string) string // see state.Tx.QuotaOwner

	mu      sync.Mutex
	byID    map[string]*tokenUse // by the id of a credential
	byOwner map[string]*tokenUse
	sweepAt int // number of credentials
}

// tokenUse is what the tokens with one owner have used.
type tokenUse struct {
	calls  *tokenCalls
	open   int
	bucket *rate.Limiter
}

func newTokenCalls(perSecond int, owner func(string) string) *tokenCalls {
	return &tokenCalls{
		perSecond: cmp.Or(perSecond, DefaultTokenCalls), owner: owner,
		byID: map[string]*tokenUse{}, byOwner: map[string]*tokenUse{}, sweepAt: minSweep,
	}
}

// begin counts a call, or refuses it. The caller calls end when the call ends.
func (t *tokenCalls) begin(id string, caller policypb.Caller) (*tokenUse, error) {
	mostOpen := max(t.perSecond/openShare, 1)
	if caller == policypb.Caller_CALLER_ENTRYPOINT {
		mostOpen *= attachedFactor
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	use := t.byID[id]
	if use == nil {
		use = t.add(id)
	}
	switch {
	case use.open >= mostOpen:
		return nil, errs.New(errs.Exhausted, "the token has %d calls open on this node, and may have no more: "+
			"make fewer at a time, or raise token_calls (%d) on the servers", mostOpen, t.perSecond)
	case !use.bucket.Allow():
		return nil, errs.New(errs.Exhausted, "the token makes too many calls to this node, which takes %d per second: "+
			"make fewer, or raise token_calls on the servers", t.perSecond)
	}
	use.open++
	return use, nil
}

// add finds the owner of a credential. The caller holds mu.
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

// sweep removes what no longer limits anything. The caller holds mu.
func (t *tokenCalls) sweep() {
	for _, all := range []map[string]*tokenUse{t.byID, t.byOwner} {
		for key, use := range all {
			full := use.bucket.Tokens() >= float64(use.bucket.Burst())
			if use.open == 0 && full {
				delete(all, key)
			}
		}
	}
	t.sweepAt = max(2*len(t.byID), minSweep)
}

// end ends a call. A nil use is that of a caller without limits.
func (u *tokenUse) end() {
	if u == nil {
		return
	}
	u.calls.mu.Lock()
	defer u.calls.mu.Unlock()
	u.open--
}
