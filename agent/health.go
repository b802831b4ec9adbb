package agent

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"waypoint/agent/leader"
	"waypoint/agent/leader/health"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/link"
	"waypoint/internal/task"
)

// judgeMachines registers the task that judges the health of machines while this node leads.
func (a *Agent) judgeMachines(store *state.Store) {
	a.whileLeader("health", func(ctx context.Context, term leader.Term) error {
		newPool := func() *link.Pool { return link.NewPool(a.cluster.Identity.Certificate) }
		pool := newPool()
		defer pool.Close()

		task := health.Task{
			Store:    store,
			Server:   a.cluster.Self.GetName(),
			Silence:  a.silenceOf,
			Observe:  asker{pool, newPool}.observe,
			HandOver: a.cluster.Consensus.TransferLeadership,
			Now:      a.cluster.Consensus.Clock.Now,
			Logger:   a.logger.Named("health"),
		}
		return task.Run(ctx, term)
	})
}

// silenceOf returns for how long a server has not answered this leader.
func (a *Agent) silenceOf(nodeID string) time.Duration {
	return a.cluster.Consensus.Replica.Silence(nodeID, time.Now())
}

// asker asks machine services for their observations.
type asker struct {
	pool    *link.Pool
	newPool func() *link.Pool
}

// observe also tries a new connection after a failure. After some seconds of lost packets, TCP may wait for as many more
// before it repeats them on the old one.
func (a asker) observe(ctx context.Context, m *machinepb.Machine, isRetry bool) (*linkpb.Observation, bool) {
	if !isRetry {
		return askMachine(ctx, a.pool, m)
	}

	var seenOnNew *linkpb.Observation
	var answersOnNew bool
	var asking task.WaitGroup
	asking.Go(func() {
		pool := a.newPool()
		defer pool.Close()
		seenOnNew, answersOnNew = askMachine(ctx, pool, m)
	})
	seen, answers := askMachine(ctx, a.pool, m)
	asking.Wait()

	if answers {
		return seen, true
	}
	return seenOnNew, answersOnNew
}

// askMachine counts a refusal as an answer too, because it shows that the service runs.
func askMachine(ctx context.Context, pool *link.Pool, m *machinepb.Machine) (seen *linkpb.Observation, answers bool) {
	client, err := pool.Client(link.Target{Addr: m.GetAddr(), Key: m.GetFacts().GetStore().GetKey()})
	if err != nil {
		return nil, false
	}

	seen, err = client.Observe(ctx, &linkpb.ObserveRequest{})
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return nil, false
	}
	return seen, true
}
