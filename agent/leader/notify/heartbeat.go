package notify

import (
	"context"
	"sync/atomic"
	"time"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/internal/task"
)

const (
	heartbeatEvery   = time.Minute
	heartbeatTimeout = 20 * time.Second
)

// heartbeats requests the URLs of monitors that raise an alarm when the requests stop. So they also notice a cluster that is
// off, and cannot say so.
type heartbeats struct {
	Notifier
	term    leader.Term
	sentAt  time.Time // by the monotonic clock
	busy    atomic.Int32
	running task.WaitGroup
}

// sendDue begins the next round of requests in the background, if that is due.
func (h *heartbeats) sendDue(ctx context.Context, s *scan) {
	if time.Since(h.sentAt) < heartbeatEvery || h.busy.Load() > 0 {
		return
	}
	for _, target := range s.tx.NotifyTargets() {
		if !target.IsHeartbeat() || target.GetDisabled() {
			continue
		}
		h.sentAt = time.Now()
		trouble := s.troubleOf(target.GetProject())
		h.busy.Add(1)
		h.running.Go(func() {
			defer h.busy.Add(-1)
			h.beat(ctx, target, trouble)
		})
	}
}

func (h *heartbeats) beat(ctx context.Context, target *notifypb.Target, trouble string) {
	report := &commandpb.NotifyReport{Id: target.GetId()}
	limited, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	if trouble != "" {
		report.Error = "it is not requested during this problem: " + trouble
	} else if err := h.send(limited, target); err != nil {
		report.Error = err.Error()
	}
	_ = apply(ctx, h.term, &commandpb.Command_NotifyReport{NotifyReport: report}) // The next round reports again.
}

// troubleOf returns the title of a problem that stops the heartbeats of a project, or of the cluster for "". It may return "".
func (s *scan) troubleOf(project string) string {
	for _, p := range s.problems {
		isOfTarget := project == "" || project == p.Subject.GetApp().GetProject()
		if isOfTarget && s.isOpen(p.Key) && p.HarmsSitesOrBackups() {
			return p.Title
		}
	}
	return ""
}
