// Package publish tells the servers how a member is, in a key of their lock that has a lease. The key serves the status
// and the backups. Failover works without it.
//
// The package must not know what the member reports.
package publish

import (
	"context"
	"sync/atomic"
	"time"

	"waypoint/database/supervisor"
	"waypoint/database/supervisor/lockclient"
)

const pauseBetweenRounds = 300 * time.Millisecond

// Publisher keeps the key of a member up to date.
type Publisher struct {
	key    string
	clock  supervisor.Clock
	report atomic.Pointer[string]

	// Only Run and then Withdraw use these fields.
	lock  lockClient
	state state
	last  outcome
}

// New returns a publisher for the member with a name. Different numbers spread the members over the servers.
func New(member string, number int, clock supervisor.Clock, firstReport string) *Publisher {
	p := &Publisher{key: "members/" + member, clock: clock, state: state{server: number}}
	p.lock.readAccess = lockclient.ReadAccess
	p.Set(firstReport)
	return p
}

// Set changes what the key should have. It does not wait.
func (p *Publisher) Set(report string) { p.report.Store(&report) }

// Run publishes until ctx ends.
func (p *Publisher) Run(ctx context.Context) error {
	limit := func() time.Duration { return supervisor.SlowHangLimit }
	return supervisor.Loop{Name: "publisher", Round: p.round, Limit: limit}.Run(ctx)
}

func (p *Publisher) round(ctx context.Context) (time.Duration, error) {
	var next call
	p.state, next = decide(p.state, observation{now: p.clock(), report: *p.report.Load(), last: p.last})
	p.last = p.perform(ctx, next)
	if next.method == none || p.last.failed {
		return pauseBetweenRounds, nil
	}
	return 0, nil
}

// perform logs no errors, because the servers may be away for long, and the status shows a member that does not report.
func (p *Publisher) perform(ctx context.Context, c call) outcome {
	var lease int64
	var err error
	switch c.method {
	case grant:
		lease, err = p.lock.grant(ctx, p.state.server)
	case keepAlive:
		lease, err = p.lock.keepAlive(ctx, p.state.server, p.state.lease)
	case put:
		err = p.lock.put(ctx, p.state.server, p.state.lease, p.key, c.value)
	}
	return outcome{call: c, failed: err != nil, lease: lease}
}

// Withdraw removes the key at once, so that nobody takes it for the report of the member's next container. If that
// fails, the key expires with its lease. Run must have returned.
func (p *Publisher) Withdraw(ctx context.Context) {
	if p.state.lease != 0 {
		_ = p.lock.revoke(ctx, p.state.server, p.state.lease)
	}
}
