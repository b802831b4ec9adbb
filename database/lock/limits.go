package lock

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"waypoint/api/lockpb"
)

// Limits of a request. Package fsm has the limits of a namespace's content.
const (
	maxRequest = 128 << 10 // bytes of JSON
	maxLogin   = 4 << 10   // bytes of JSON in a request to authenticate
	maxKey     = 512       // bytes
	maxValue   = 64 << 10  // bytes
	maxDepth   = 3         // levels of nested transactions

	minTTL = 2 // seconds; a shorter TTL is raised to this value, as in etcd
	maxTTL = 3600
)

// class is a kind of call. Each class has its own limits, so that a member that reads or writes too much does not
// keep the primary from renewing its lease.
type class int

const (
	keyCalls class = iota
	renewals
	watches
)

// Limits of a namespace on one node, for each class.
const (
	maxRunning  = 32 // calls at a time
	defaultRate = 20 // calls a second; a member makes less than one
	burst       = 10 // seconds for which the rate can be saved up
	// callBytes is how many bytes of a request count as one more call, because large requests fill Raft's log.
	callBytes = 2 << 10
)

// limiter holds the limits of calls. Its errors are temporary, so Patroni gets Unavailable and retries.
type limiter struct {
	rate float64

	mu    sync.Mutex
	usage map[usageID]*usage
}

type usageID struct {
	namespace string
	class     class
}

type usage struct {
	running int
	calls   *rate.Limiter
}

// idle reports whether the usage limits nothing anymore, so that it can be forgotten.
func (u *usage) idle(now time.Time) bool {
	return u.running == 0 && u.calls.TokensAt(now) >= float64(u.calls.Burst())
}

// begin admits a call whose request has that many bytes. The caller calls end when the call is over.
func (l *limiter) begin(id usageID, bytes int64, now time.Time) (end func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.usage[id]
	if u == nil {
		maps.DeleteFunc(l.usage, func(_ usageID, u *usage) bool { return u.idle(now) })
		u = &usage{calls: rate.NewLimiter(rate.Limit(l.rate), int(burst*l.rate))}
		l.usage[id] = u
	}
	if u.running >= maxRunning {
		return nil, fmt.Errorf("the database has %d calls of this kind running on this server: try again", maxRunning)
	}
	if u.calls.TokensAt(now) <= 0 {
		return nil, fmt.Errorf("the database makes more than %g calls a second on this server: try again", l.rate)
	}
	// A large request may take more tokens than are left. The following calls then wait for the refill.
	cost := int(1 + bytes/callBytes)
	u.calls.ReserveN(now, min(cost, u.calls.Burst()))
	u.running++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		u.running--
	}, nil
}

func checkKey(key, rangeEnd, value []byte) error {
	switch {
	case len(key) == 0:
		return errNoKey
	case len(key) > maxKey || len(rangeEnd) > maxKey || len(value) > maxValue:
		return errLargeRequest
	}
	return nil
}

// checkTxn checks both branches of a transaction. The outermost transaction has the depth 1.
func checkTxn(txn *lockpb.TxnRequest, depth int) error {
	if depth > maxDepth || len(txn.GetCompare()) > 1 || len(txn.GetSuccess()) > 1 || len(txn.GetFailure()) > 1 {
		return invalid("a transaction has at most one comparison, one operation in each branch, and %d levels", maxDepth)
	}
	for _, c := range txn.GetCompare() {
		if err := checkKey(c.GetKey(), nil, c.GetValue()); err != nil {
			return err
		}
	}
	for _, branch := range [][]*lockpb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		for _, op := range branch {
			if err := checkOp(op, depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *lockpb.RequestOp, depth int) error {
	switch r := op.GetRequest().(type) {
	case *lockpb.RequestOp_RequestPut:
		return checkKey(r.RequestPut.GetKey(), nil, r.RequestPut.GetValue())
	case *lockpb.RequestOp_RequestDeleteRange:
		return checkKey(r.RequestDeleteRange.GetKey(), r.RequestDeleteRange.GetRangeEnd(), nil)
	case *lockpb.RequestOp_RequestTxn:
		return checkTxn(r.RequestTxn, depth+1)
	}
	return invalid("an operation of the transaction is empty")
}
