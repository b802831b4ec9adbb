package agent

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"waypoint/agent/leader"
	"waypoint/agent/leader/copies"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/link"
	"waypoint/internal/task"
)

// lookAfterCopies registers the task that hands volumes with copies over while this node leads.
func (a *Agent) lookAfterCopies(store *state.Store) {
	a.whileLeader("copies", func(ctx context.Context, term leader.Term) error {
		newPool := func() *link.Pool { return link.NewPool(a.cluster.Identity.Certificate) }
		pool := newPool()
		defer pool.Close()
		task := copies.Task{
			Store:   store,
			Silence: func(id string) time.Duration { return a.cluster.Consensus.Replica.Silence(id, time.Now()) },
			Answers: asker{pool, newPool}.answers,
			Now:     a.cluster.Consensus.Clock.Now,
			Logger:  a.logger.Named("copies"),
		}
		return task.Run(ctx, term)
	})
}

// asker asks machine services for a sign of life.
type asker struct {
	pool    *link.Pool
	newPool func() *link.Pool
}

// answers also tries a new connection to a machine that is down. After 5 s of lost packets, TCP may wait for seconds
// more before it repeats them on the old one.
func (a asker) answers(ctx context.Context, m *machinepb.Machine) bool {
	var onNew bool
	var asking task.WaitGroup
	if m.GetDownSince() != nil {
		asking.Go(func() {
			pool := a.newPool()
			defer pool.Close()
			onNew = machineAnswers(ctx, pool, m)
		})
	}
	onOld := machineAnswers(ctx, a.pool, m)
	asking.Wait()
	return onOld || onNew
}

// machineAnswers reports whether a machine service refuses a call that names no volume, and so shows that it runs.
func machineAnswers(ctx context.Context, pool *link.Pool, m *machinepb.Machine) bool {
	client, err := pool.Client(link.Target{Addr: m.GetAddr(), Key: m.GetFacts().GetStore().GetKey()})
	if err != nil {
		return false
	}
	_, err = client.Rounds(ctx, &linkpb.Ref{})
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false
	}
	return true
}
