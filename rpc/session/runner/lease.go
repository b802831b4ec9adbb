package runner

import (
	"context"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/internal/task"
)

const (
	renewTimeout = 3 * time.Second        // how long one request to the leader may take
	renewPause   = 300 * time.Millisecond // the pause after a request has failed
)

// queueRenewal queues a runner's renewal for the next message to the leader, in
// place of an older one.
func (r *Registry) queueRenewal(s *attachment, renew *runnerpb.Renew) {
	if len(renew.GetFences()) > maxSlots {
		renew.Fences = renew.GetFences()[:maxSlots]
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renewals[s] = renew
	task.Wake(r.renewing)
}

// renew sends the waiting renewals of all runners to the leader, in one message.
func (r *Registry) renew(ctx context.Context) error {
	for {
		select {
		case <-r.renewing:
		case <-ctx.Done():
			return ctx.Err()
		}
		r.mu.Lock()
		batch := r.renewals
		r.renewals = map[*attachment]*runnerpb.Renew{}
		r.mu.Unlock()
		if r.renewBatch(ctx, batch) {
			continue
		}
		r.requeueRenewals(batch)
		if err := task.Sleep(ctx, renewPause); err != nil {
			return err
		}
	}
}

// requeueRenewals queues renewals again that were not answered, unless the runner
// has sent a newer one. A lease counts from when the runner sent its renewal, so
// a late answer is correct.
func (r *Registry) requeueRenewals(batch map[*attachment]*runnerpb.Renew) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s, renew := range batch {
		if r.renewals[s] == nil && r.streams.Get(s.row.GetId()) == s {
			r.renewals[s] = renew
		}
	}
	task.Wake(r.renewing)
}

// knownAttempts drops the attempts that this node's state does not have. They get no answer, because
// the leader would wait for them to appear, and would delay the other runners of this node.
func (r *Registry) knownAttempts(fences []*deploymentpb.Fence) []*deploymentpb.Fence {
	tx := r.cfg.Node.Store.Read()
	return slices.DeleteFunc(fences, func(fence *deploymentpb.Fence) bool {
		job := tx.Job(fence.GetJobId())
		return job == nil || job.GetAttempt() < fence.GetAttempt()
	})
}

// renewBatch sends one message and returns false if it was not answered.
func (r *Registry) renewBatch(ctx context.Context, batch map[*attachment]*runnerpb.Renew) bool {
	var (
		renewals    []*nodepb.Renewal
		attachments []*attachment
	)
	for s, renew := range batch {
		renew.Fences = r.knownAttempts(renew.GetFences())
		for _, fence := range renew.GetFences() {
			renewals = append(renewals, &nodepb.Renewal{Fence: fence, RunnerId: s.row.GetId()})
		}
		if len(renew.GetFences()) > 0 {
			attachments = append(attachments, s)
		}
	}
	if len(renewals) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	granted, err := r.cfg.RenewLeases(ctx, renewals)
	if err != nil || len(granted) != len(renewals) {
		r.cfg.Node.Logger.Debug("cannot renew leases", "count", len(renewals), "error", err)
		return false
	}
	for _, s := range attachments {
		answer := &runnerpb.Renewed{Id: batch[s].GetId()}
		for _, fence := range batch[s].GetFences() {
			if granted[0] {
				answer.Fences = append(answer.Fences, fence)
			} else {
				answer.Refused = append(answer.Refused, fence)
			}
			granted = granted[1:]
		}
		s.push(&runnerpb.Down{Kind: &runnerpb.Down_Renewed{Renewed: answer}})
	}
	return true
}
