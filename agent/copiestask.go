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
)

// lookAfterCopies registers the task that hands volumes with copies over while this node leads.
func (a *Agent) lookAfterCopies(store *state.Store) {
	a.whileLeader("copies", func(ctx context.Context, term leader.Term) error {
		pool := link.NewPool(a.cluster.Identity.Certificate)
		defer pool.Close()
		task := copies.Task{
			Store:   store,
			Silence: func(id string) time.Duration { return a.cluster.Consensus.Replica.Silence(id, time.Now()) },
			Answers: func(ctx context.Context, m *machinepb.Machine) bool { return machineAnswers(ctx, pool, m) },
			Now:     a.cluster.Consensus.Clock.Now,
			Logger:  a.logger.Named("copies"),
		}
		return task.Run(ctx, term)
	})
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
