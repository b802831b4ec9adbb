package fsm

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxQueue is how many events wait for a target.
const maxQueue = 100

// notifyAlerts stores alerts and queues their events in one step, so that a new leader neither repeats nor
// loses an event. It first disables the targets that have expired.
func notifyAlerts(o *op, c *commandpb.NotifyAlerts) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	disableTargets(o, func(t *notifypb.Target) bool {
		end, ends := o.TargetEnd(t)
		return ends && !end.After(o.position.time)
	})
	targets := o.NotifyTargets()
	if len(targets) == 0 {
		return unchanged(), nil
	}
	var events []*notifypb.Event
	for _, alert := range c.GetAlerts() {
		e := alert.GetEvent()
		if e.GetKey() != "" && alert.GetRevision() == o.Alert(e.GetKey()).GetRevision()+1 {
			state.Put(o.WriteTx, alert)
			events = append(events, e)
		}
	}
	for _, key := range c.GetForget() {
		if alert := o.Alert(key); alert != nil {
			state.Delete(o.WriteTx, alert)
		}
	}
	for _, target := range targets {
		if !slices.ContainsFunc(events, target.Wants) {
			continue
		}
		row := proto.CloneOf(target)
		for _, e := range events {
			if row.Wants(e) {
				enqueue(o, row.GetOutbox(), e)
			}
		}
		state.Put(o.WriteTx, row)
	}
	return done(), nil
}

// enqueue adds an event to a target's queue, and removes an earlier event with the same news. If the queue is
// full, it drops another event.
func enqueue(o *op, box *notifypb.Outbox, e *notifypb.Event) {
	if len(box.GetQueue()) == 0 {
		box.QueuedAt = o.now
	}
	e = proto.CloneOf(e)
	sameNews := func(old *notifypb.Event) bool {
		return old.GetKey() == e.GetKey() && old.GetResolved() == e.GetResolved()
	}
	if at := slices.IndexFunc(box.GetQueue(), sameNews); at >= 0 {
		e.Repeats = box.Queue[at].GetRepeats() + 1
		box.Queue = slices.Delete(box.Queue, at, at+1)
	}
	if len(box.GetQueue()) >= maxQueue {
		at := leastImportant(box.GetQueue())
		box.Dropped += 1 + box.Queue[at].GetRepeats()
		box.Queue = slices.Delete(box.Queue, at, at+1)
	}
	box.Queue = append(box.Queue, e)
}

// leastImportant returns the position of the event that a full queue drops: the oldest good news, or else the
// oldest event that any user can cause, or else the oldest event about the cluster.
func leastImportant(queue []*notifypb.Event) int {
	if at := slices.IndexFunc(queue, (*notifypb.Event).GetResolved); at >= 0 {
		return at
	}
	causedByUsers := func(e *notifypb.Event) bool { return e.GetApp() != nil || e.GetType() == notifypb.TypeExpiry }
	return max(slices.IndexFunc(queue, causedByUsers), 0)
}

// notifyAttempt records that the leader is about to send a message. The record keeps a deposed leader from
// sending, and a new leader from sending at the same time.
func notifyAttempt(o *op, c *commandpb.NotifyAttempt) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.NotifyTarget(c.GetId()))
	box := row.GetOutbox()
	if box.GetMessage() == nil && len(box.GetQueue()) > 0 {
		box.Message = &notifypb.Message{Id: c.GetMessageId(), Events: box.GetQueue(), Dropped: box.GetDropped()}
		box.Queue = nil
		box.Dropped = 0
		box.QueuedAt = nil
		box.PacedUntil = c.GetPacedUntil()
	}
	if box.GetMessage() == nil {
		return nil, errs.New(errs.Conflict, "target %s has nothing to send", c.GetId())
	}
	box.InFlight = true
	box.AttemptedAt = o.now
	box.RetryAt = c.GetRetryAt()
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}

// notifyReport records the result of an attempt. If a report gives up without a time for the next attempt, the
// message has reached only some recipients. It then counts as delivered, and the status keeps the error.
func notifyReport(o *op, c *commandpb.NotifyReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.NotifyTarget(c.GetId()))
	box, status := row.GetOutbox(), row.GetStatus()
	if row.IsHeartbeat() && c.GetMessageId() == "" {
		recordHeartbeat(o, row, c.GetError())
		return done(c.GetId()), nil
	}
	if !box.GetInFlight() || box.GetMessage().GetId() != c.GetMessageId() {
		return unchanged(), nil
	}
	box.InFlight = false
	box.RetryAt = c.GetRetryAt()
	partlyDelivered := c.GetGiveUp() && c.GetRetryAt() == nil
	if c.GetError() == "" || partlyDelivered {
		box.Message = nil
		row.Status = &notifypb.Status{DeliveredAt: o.now, Error: c.GetError()}
		if c.GetError() != "" {
			row.Status.FailingSince = cmp.Or(status.GetFailingSince(), o.now)
		}
		state.Put(o.WriteTx, row)
		return done(c.GetId()), nil
	}
	status.Error = c.GetError()
	status.Failures++
	if status.GetFailingSince() == nil {
		status.FailingSince = o.now
	}
	message := box.GetMessage()
	// Test events are not retried: this failure is their result.
	box.Queue = slices.DeleteFunc(box.Queue, (*notifypb.Event).IsTest)
	message.Events = slices.DeleteFunc(message.Events, (*notifypb.Event).IsTest)
	if c.GetGiveUp() || len(message.GetEvents()) == 0 {
		box.Message = nil
		box.Dropped += message.GetDropped() + uint32(len(message.GetEvents()))
	}
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}

// recordHeartbeat notes the result of a heartbeat. It changes row.
func recordHeartbeat(o *op, row *notifypb.Target, failure string) {
	old := row.GetStatus()
	row.Status = &notifypb.Status{DeliveredAt: o.now}
	if failure != "" {
		row.Status = &notifypb.Status{
			DeliveredAt:  old.GetDeliveredAt(),
			Error:        failure,
			Failures:     old.GetFailures() + 1,
			FailingSince: cmp.Or(old.GetFailingSince(), o.now),
		}
	}
	state.Put(o.WriteTx, row)
}
