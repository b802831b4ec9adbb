package health

import (
	"context"
	"time"
)

const (
	// barrierAge is how long the result of a read barrier counts. It bounds the work that clients
	// can cause on the node and the leader.
	barrierAge = time.Second
	// barrierTimeout is well below the second that a probe of Kubernetes waits.
	barrierTimeout = 500 * time.Millisecond
)

// check is one condition.
type check struct {
	name    string
	failure func(context.Context) string // returns "" if the condition holds, or else a text that anybody may read
}

func newChecks(node Node) []check {
	barrier := &recentBarrier{wait: node.ReadBarrier, sem: make(chan struct{}, 1)}
	return []check{
		{"in-service", unless(node.InService, "the node is leaving the cluster or is drained")},
		{"member", unless(node.IsMember, "the cluster does not list this node, or not yet")},
		{"leader", unless(node.HasLeader, "no leader is known")},
		{"caught-up", func(ctx context.Context) string {
			if node.HasLeader() && barrier.passed(ctx) {
				return ""
			}
			return "the node may lack recent changes"
		}},
	}
}

func unless(holds func() bool, failure string) func(context.Context) string {
	return func(context.Context) string {
		if holds() {
			return ""
		}
		return failure
	}
}

// recentBarrier passes a read barrier at most once in barrierAge, and shares the result among all clients.
type recentBarrier struct {
	wait func(context.Context) error
	sem  chan struct{} // holds a token while the fields below are in use

	at     time.Time
	result error
}

func (b *recentBarrier) passed(ctx context.Context) bool {
	select {
	case b.sem <- struct{}{}:
		defer func() { <-b.sem }()
	case <-ctx.Done():
		return false
	}
	if b.at.IsZero() || time.Since(b.at) >= barrierAge {
		// Other clients use the result too, so the end of this client's request must not cause a failure.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), barrierTimeout)
		defer cancel()
		b.result = b.wait(ctx)
		b.at = time.Now()
	}
	return b.result == nil
}
