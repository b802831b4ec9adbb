package lock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// term is a leader whose majority is the fixture's read barrier.
type term struct {
	*rpctest.Leader
	node *node
}

func (t *term) Confirm(ctx context.Context) error { return t.node.ReadBarrier(ctx) }

// leased is a node with lease 7 of 20 s, in a bubble with a fake clock.
type leased struct {
	*node
	t      *testing.T
	leases *Leases
}

func withLease(t *testing.T, test func(l leased)) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 0)
		_, err := n.Apply(t.Context(), &commandpb.Command{
			RequestId: ids.New(), TokenId: n.id, Kind: &commandpb.Command_LockGrant{LockGrant: &commandpb.LockGrant{Id: 7, Ttl: 20}},
		})
		must.NoError(t, err)
		test(leased{n, t, NewLeases(n.Store, hclog.NewNullLogger())})
	})
}

// lead begins a term.
func (l leased) lead() (end func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	go func() { _ = l.leases.Run(ctx, &term{l.Leader(), l.node}) }()
	synctest.Wait()
	return func() {
		cancel()
		synctest.Wait()
	}
}

func (l leased) after(d time.Duration, exists bool) {
	l.t.Helper()
	<-time.After(d)
	synctest.Wait()
	if got := l.Store.Read().LockLease("db", 7) != nil; got != exists {
		l.t.Fatalf("the lease exists: %v", got)
	}
}

func (l leased) renew(wantTTL int64, wantErr errs.Kind) {
	l.t.Helper()
	if ttl, err := l.leases.Renew(l.t.Context(), "db", 7); ttl != wantTTL || errs.KindOf(err) != wantErr {
		l.t.Fatalf("Renew = %d, %v", ttl, err)
	}
}

func TestALeaseExpiresExactlyItsTTLAfterItsRenewal(t *testing.T) {
	withLease(t, func(l leased) {
		defer l.lead()()
		l.after(19*time.Second, true)
		l.renew(20, 0)
		l.after(20*time.Second-1, true)
		l.after(1, false)
		l.renew(0, 0)
	})
}

func TestANewTermStartsTheTTLAgain(t *testing.T) {
	withLease(t, func(l leased) {
		end := l.lead()
		l.after(19*time.Second, true)
		end()
		l.renew(0, errs.Unavailable)
		l.after(time.Hour, true)
		defer l.lead()()
		l.after(20*time.Second-1, true)
		l.after(1, false)
	})
}

func TestALeaderWithoutItsMajorityRenewsNothing(t *testing.T) {
	withLease(t, func(l leased) {
		defer l.lead()()
		l.after(10*time.Second, true)
		l.OnReadBarrier(func(context.Context) error { return errs.New(errs.Unavailable, "no quorum") })
		l.renew(0, errs.Unavailable)
		l.after(10*time.Second, false)
	})
}

func TestALeaseThatIsBeingDeletedIsNeitherRenewedNorGone(t *testing.T) {
	withLease(t, func(l leased) {
		defer l.lead()()
		l.OnApply(func(*commandpb.Command) error { return errs.New(errs.OutcomeUnknown, "slow disks") })
		l.after(21*time.Second, true)
		l.renew(0, errs.Unavailable)
		l.OnApply(nil)
		l.after(retryPause, false)
		l.renew(0, 0)
	})
}
