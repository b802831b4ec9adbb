package fsm_test

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
)

func unreadable(files ...string) *copiespb.Integrity {
	return &copiespb.Integrity{Damage: &copiespb.Damage{Files: files}}
}

func TestADamagedWriterMovesOnlyToASoundCopy(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.holds("data", "b", &copiespb.Holding{Integrity: unreadable("two")})
	m.holds("data", "c", &copiespb.Holding{Integrity: unreadable("three")})
	m.holds("data", "a", &copiespb.Holding{Writing: true, Integrity: unreadable("one")})
	troubles := m.store.Read().CopiesTroubles(m.copies("data"), time.Time{})
	const want = `its primary machine a cannot read "one", and the copy on b cannot read "two"`
	if m.copies("data").GetGeneration() != 1 || len(troubles) != 1 || !strings.HasPrefix(troubles[0].Text, want) {
		t.Fatalf("the volume is %v, with the troubles %v", m.copies("data"), troubles)
	}
	m.holds("data", "c", &copiespb.Holding{})
	if h := m.copies("data").GetHandover(); h.GetTo() != "c" || h.GetReason() != copiespb.Handover_REASON_MOVE {
		t.Fatalf("the handover is %v", h)
	}
}

func TestADamagedCopyGivesItsNewerRoundToASoundOne(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.lose("a")
	m.hasRound("data", 7, "c")
	m.holds("data", "b", &copiespb.Holding{Round: &copiespb.Round{Generation: 1, Sequence: 8}, Integrity: unreadable("x")})
	m.hasRound("data", 8, "c")
	if v := m.copies("data"); v.GetWriter() != "c" || v.GetBase().GetSequence() != 8 {
		t.Fatalf("the volume is %v", v)
	}
}

func TestNoCopyLeavesADamagedWriter(t *testing.T) {
	m := newStores(t).withCopies("data")
	for _, name := range []string{"c", "b", "a"} {
		m.holds("data", name, &copiespb.Holding{Writing: name == "a", Integrity: unreadable(name)})
	}
	m.ok(m.provide("data", &copiespb.ProvideRequest{Options: &copiespb.Options{Copies: 1}}))
	if v := m.copies("data"); v.Holder("b").GetLeaving() || v.Holder("c").GetLeaving() {
		t.Fatalf("the volume is %v", v)
	}
}
