// Package notify is the leader's task that tells people about problems. It records the beginnings and ends of
// problems as alerts, and delivers the queue of each target. What was sent and what waits is in the state,
// so a new leader goes on where the previous leader stopped. It also delivers the commit statuses and comments that
// wait for the Git hosts of projects.
//
// It must not decide what is a problem, nor know how commands reach the cluster, nor the formats of services.
package notify

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/agent/leader/notify/send"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Notifier is the task. Its fields are what it needs of its node.
type Notifier struct {
	Store   *state.Store
	Now     func() time.Time // the cluster's time
	Open    func(sealed, aad []byte) ([]byte, error)
	Send    func(context.Context, *send.Endpoint, *notifypb.Message) error
	Members func() []*clusterpb.Member // the caller may change the result
	Answers func(nodeID string) bool   // reports whether another node is in contact with this leader
	// Vitals returns the last answers of the servers, by their IDs.
	Vitals func() map[string]*nodepb.StatusResponse
	URL    func(host string) string // returns the URL of an app's host, or ""
	WebURL func() string            // returns the URL of the web UI, or ""
	Logger hclog.Logger
}

// Run works for one term, until ctx ends.
func (n Notifier) Run(ctx context.Context, term leader.Term) error {
	return task.Run(ctx,
		func(ctx context.Context) error { return n.watch(ctx, term) },
		func(ctx context.Context) error { return n.deliver(ctx, term) },
	)
}

func apply(ctx context.Context, term leader.Term, kind commandpb.Kind) error {
	_, err := term.Apply(ctx, &commandpb.Command{Kind: kind})
	return err
}
