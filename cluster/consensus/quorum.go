package consensus

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// hedgeDelay is how long the voters that were asked first may take before the
	// others are asked too. Nodes near each other take a tenth of it.
	hedgeDelay = 10 * time.Millisecond
	// askAllEvery is how often a check asks all voters, to find the fastest ones.
	askAllEvery = 64
	// maxPending bounds the unanswered requests to a node, which would otherwise
	// pile up if it hangs.
	maxPending = 2
)

// quorumCheck checks whether enough voters are in a term. It first asks only as many voters as it
// needs, beginning with those that answered most recently. It asks the others if a voter is in another
// term or takes long. Asking all of them each time would double the cost of a read.
// A quorumCheck is not safe for concurrent use.
type quorumCheck struct {
	termOf func(id string, term uint64) uint64
	hedge  time.Duration
	checks int
	voters []*voter // ordered by their last answer, the most recent first
}

type voter struct {
	id      string
	pending atomic.Int32 // number of unanswered requests, including those of earlier checks
}

// newQuorumCheck returns a check that gets a node's term from termOf, which returns
// 0 if the node does not answer.
func newQuorumCheck(termOf func(id string, term uint64) uint64) *quorumCheck {
	return &quorumCheck{termOf: termOf, hedge: hedgeDelay}
}

type answer struct {
	*voter
	term uint64
}

// confirm reports whether need of the voters are in the given term. It does not wait
// for the rest, nor longer than ctx lasts.
func (q *quorumCheck) confirm(ctx context.Context, ids []string, need int, term uint64) bool {
	q.setVoters(ids)
	unasked := slices.Clone(q.voters)
	answers := make(chan answer, len(unasked)) // The buffer takes answers that come too late.
	pending := 0
	// ask sends requests to up to n more voters, and skips voters that owe too many answers.
	ask := func(n int) {
		unasked = slices.DeleteFunc(unasked, func(v *voter) bool {
			if n == 0 || v.pending.Load() >= maxPending {
				return false
			}
			v.pending.Add(1)
			pending++
			n--
			go func() {
				theirTerm := q.termOf(v.id, term)
				v.pending.Add(-1)
				answers <- answer{v, theirTerm}
			}()
			return true
		})
	}
	first := need
	q.checks++
	if q.checks%askAllEvery == 0 {
		first = len(unasked)
	}
	ask(first)
	hedge := time.NewTicker(q.hedge)
	defer hedge.Stop()
	for need > 0 && pending+len(unasked) > 0 {
		select {
		case a := <-answers:
			pending--
			if a.term == term {
				need--
				q.moveToFront(a.voter)
			} else {
				ask(1)
			}
		case <-hedge.C:
			ask(len(unasked))
		case <-ctx.Done():
			return false
		}
	}
	return need <= 0
}

// setVoters adds new voters and drops those that do not vote any more.
func (q *quorumCheck) setVoters(ids []string) {
	q.voters = slices.DeleteFunc(q.voters, func(v *voter) bool { return !slices.Contains(ids, v.id) })
	for _, id := range ids {
		if !slices.ContainsFunc(q.voters, func(v *voter) bool { return v.id == id }) {
			q.voters = append(q.voters, &voter{id: id})
		}
	}
}

func (q *quorumCheck) moveToFront(v *voter) {
	i := slices.Index(q.voters, v)
	copy(q.voters[1:], q.voters[:i])
	q.voters[0] = v
}
