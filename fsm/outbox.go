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

// notifyAlerts stores an alert and queues its event in one step, so no leader repeats or loses what another has begun.
// It first disables the targets whose time is over.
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
		if e := alert.GetEvent(); e.GetKey() != "" && alert.GetRevision() == o.Alert(e.GetKey()).GetRevision()+1 {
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

// enqueue adds an event in the place of an earlier one like it. A full queue drops good news first, and news about the
// cluster last.
func enqueue(o *op, box *notifypb.Outbox, e *notifypb.Event) {
	if len(box.GetQueue()) == 0 {
		box.QueuedAt = o.now
	}
	e = proto.CloneOf(e)
	if at := slices.IndexFunc(box.GetQueue(), func(old *notifypb.Event) bool {
		return old.GetKey() == e.GetKey() && old.GetResolved() == e.GetResolved()
	}); at >= 0 {
		e.Repeats = box.Queue[at].GetRepeats() + 1
		box.Queue = slices.Delete(box.Queue, at, at+1)
	}
	if len(box.GetQueue()) >= maxQueue {
		at := slices.IndexFunc(box.GetQueue(), (*notifypb.Event).GetResolved)
		if at < 0 {
			at = max(slices.IndexFunc(box.GetQueue(), func(old *notifypb.Event) bool {
				return old.GetApp() != nil || old.GetType() == notifypb.TypeExpiry // any user can cause these
			}), 0)
		}
		box.Dropped += 1 + box.Queue[at].GetRepeats()
		box.Queue = slices.Delete(box.Queue, at, at+1)
	}
	box.Queue = append(box.Queue, e)
}

// notifyAttempt keeps a deposed leader from sending, and a new one from sending at the same time.
func notifyAttempt(o *op, c *commandpb.NotifyAttempt) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.NotifyTarget(c.GetId()))
	box := row.GetOutbox()
	if box.GetMessage() == nil && len(box.GetQueue()) > 0 {
		box.Message = &notifypb.Message{Id: c.GetMessageId(), Events: box.GetQueue(), Dropped: box.GetDropped()}
		box.Queue, box.Dropped, box.QueuedAt, box.PacedUntil = nil, 0, nil, c.GetPacedUntil()
	}
	if box.GetMessage() == nil {
		return nil, errs.New(errs.Conflict, "target %s has nothing to send", c.GetId())
	}
	box.InFlight, box.AttemptedAt, box.RetryAt = true, o.now, c.GetRetryAt()
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}

// notifyReport records the result of an attempt. A report that gives up without a time for the next attempt is of a
// message that has arrived for some recipients only: it counts as delivered, and the status keeps the error.
func notifyReport(o *op, c *commandpb.NotifyReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.NotifyTarget(c.GetId()))
	box, status := row.GetOutbox(), row.GetStatus()
	if !box.GetInFlight() || box.GetMessage().GetId() != c.GetMessageId() {
		return unchanged(), nil
	}
	box.InFlight, box.RetryAt = false, c.GetRetryAt()
	if partial := c.GetGiveUp() && c.GetRetryAt() == nil; c.GetError() == "" || partial {
		box.Message, row.Status = nil, &notifypb.Status{DeliveredAt: o.now, Error: c.GetError()}
		if c.GetError() != "" {
			row.Status.FailingSince = cmp.Or(status.GetFailingSince(), o.now)
		}
		state.Put(o.WriteTx, row)
		return done(c.GetId()), nil
	}
	if status.Error, status.Failures = c.GetError(), status.GetFailures()+1; status.GetFailingSince() == nil {
		status.FailingSince = o.now
	}
	message := box.GetMessage()
	// Tests have their result now.
	box.Queue, message.Events = slices.DeleteFunc(box.Queue, (*notifypb.Event).IsTest), slices.DeleteFunc(message.Events, (*notifypb.Event).IsTest)
	if c.GetGiveUp() || len(message.GetEvents()) == 0 {
		box.Message, box.Dropped = nil, box.GetDropped()+message.GetDropped()+uint32(len(message.GetEvents()))
	}
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}
