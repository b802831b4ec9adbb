// Package notify is the leader's task that tells people about problems. It records the beginnings and ends of
// problems as alerts, and delivers the queue of each target. What was sent and what waits is in the state,
// so a new leader goes on where the previous leader stopped. It also delivers the commit statuses and comments that
// wait for the Git hosts of projects.
//
// It must not decide what is a problem, nor know how commands reach the cluster, nor the formats of services.
//
// Delivery follows these rules:
//
//   - Events that happen within 10 seconds are sent in one message.
//   - A target gets up to 5 messages in quick succession. After these 5 messages, it gets one message every 5
//     minutes, with all events since the previous message.
//   - The end of a problem is reported once the problem has been gone for 30 seconds. If the problem keeps coming
//     back, that wait grows to at most an hour.
//   - A problem that lasts is reported again every week.
//   - A heartbeat gets no messages. It is requested every minute, while sites and backups are well.
//   - If a message cannot be delivered, it is sent again, at intervals that grow from 10 seconds to 15 minutes. Up to
//     100 events wait for the target meanwhile.
//   - If a target rejects the content of a message, that message is dropped after 5 attempts.
//   - A target has 2 minutes to answer, or 20 seconds for a test message. If the target takes a message but does not
//     answer, the message may have arrived, so it is sent at most 3 times.
//
// An event is queued once for each target, also when the leader changes, which fsm.notifyAlerts ensures.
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
	Members func() []*clusterpb.Member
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
