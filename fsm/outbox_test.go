package fsm_test

import (
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/errs"
)

// newSending has the target "chat", to which the leader is sending the message "first" with one event.
func newSending(t *testing.T) *machine {
	m := newShop(t)
	m.ok(m.do(newTarget("chat", "")))
	m.refused(errs.Conflict, m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "first"}))
	m.ok(m.lead(appAlert("a", 1)))
	m.ok(m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "first"}))
	m.queued("chat", 0)
	return m
}

func (m *machine) chat() *notifypb.Target { return m.store.Read().NotifyTarget("chat") }

func TestAMessageIsRepeatedUnchangedUntilItArrives(t *testing.T) {
	m := newSending(t)
	m.ok(m.lead(appAlert("b", 1)))
	retry := m.stampAt(m.now.Add(time.Minute))
	m.ok(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "first", Error: "status 500", RetryAt: retry}))
	if status := m.chat().GetStatus(); status.GetFailures() != 1 || status.GetError() != "status 500" || status.GetFailingSince() == nil {
		t.Errorf("after a failure, the status is %v", status)
	}
	m.unchanged(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "first"})) // No attempt is under way.

	m.ok(m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "second"}))
	if message := m.chat().GetOutbox().GetMessage(); message.GetId() != "first" || len(message.GetEvents()) != 1 {
		t.Errorf("the repeated message is %v", message)
	}
	m.unchanged(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "second"}))
	m.ok(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "first"}))
	if status := m.chat().GetStatus(); m.chat().GetOutbox().GetMessage() != nil || status.GetDeliveredAt() == nil || status.GetFailures() != 0 {
		t.Errorf("after the delivery, the target is %v", m.chat())
	}
	m.queued("chat", 1)
}

func TestTheNextMessageCountsTheEventsOfARejectedOne(t *testing.T) {
	m := newSending(t)
	m.ok(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "first", Error: "status 400", GiveUp: true, RetryAt: m.stamp()}))
	m.ok(m.lead(appAlert("b", 1)))
	m.ok(m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "second"}))
	if message := m.chat().GetOutbox().GetMessage(); message.GetId() != "second" || message.GetDropped() != 1 {
		t.Errorf("the next message is %v", message)
	}
}

func TestATestEventIsSentOnlyOnce(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(newTarget("chat", "")))
	m.refused(errs.Invalid, m.do(&commandpb.NotifyTest{Id: "chat", Event: &notifypb.Event{Type: notifypb.TypeApp}}))
	m.ok(m.do(&commandpb.NotifyTest{Id: "chat", Event: &notifypb.Event{Type: notifypb.TypeTest}}))
	m.queued("chat", 1)
	m.ok(m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "test"}))
	m.ok(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "test", Error: "status 500", RetryAt: m.stamp()}))
	m.refused(errs.Conflict, m.lead(&commandpb.NotifyAttempt{Id: "chat", MessageId: "again"}))
	if target := m.chat(); target.GetStatus().GetError() != "status 500" || target.GetOutbox().GetDropped() != 0 {
		t.Errorf("after the test, the target is %v", target)
	}
}

func TestRemovingTheLastTargetForgetsTheAlertsAndIgnoresALateReport(t *testing.T) {
	m := newSending(t)
	m.ok(m.do(&commandpb.NotifyRemove{Id: "chat"}), "chat")
	m.unchanged(m.lead(&commandpb.NotifyReport{Id: "chat", MessageId: "first"}))
	if tx := m.store.Read(); len(tx.NotifyTargets()) > 0 || len(tx.Alerts()) > 0 {
		t.Errorf("the target has left %v and %v", tx.NotifyTargets(), tx.Alerts())
	}
}
