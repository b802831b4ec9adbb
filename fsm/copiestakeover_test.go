package fsm_test

import (
	"fmt"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
)

func TestAHungWriterIsLeftOnlyIfThatLosesNothing(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.ok(m.deployCopies("d1", "", "data"))
	m.holds("data", "b", &copiespb.Holding{Hung: true})
	m.holds("data", "a", &copiespb.Holding{Writing: true, Hung: true})
	m.copiesAre("data", "1 ACTIVE a[b c] []")
	m.problemHas("the volume storage of its primary machine a hangs")
	m.confirmers("data", "c")
	m.hasRound("data", 7, "c")
	m.copiesAre("data", "2 OPENING c[] [a]")
}

// takeOver loses the writer of the volume "data", whose copies have the rounds 1 to 4, and then lets it return.
func (m *machine) takeOver() {
	m.Helper()
	before := m.copies("data")
	var rounds []*copiespb.Round
	for i := range uint64(4) {
		rounds = append(rounds, &copiespb.Round{Generation: before.GetGeneration(), Sequence: i + 1})
	}
	m.lose(before.GetWriter())
	for _, name := range before.GetConfirmers() {
		m.holds("data", name, &copiespb.Holding{Round: rounds[3], Earlier: rounds[:3]})
	}
	after := m.copies("data")
	m.holds("data", after.GetWriter(), &copiespb.Holding{Writing: true})
	m.lose()
	m.holds("data", before.GetWriter(), &copiespb.Holding{})
	m.confirmers("data", before.GetWriter(), after.GetConfirmers()[0])
}

func TestARestoreThatATakeoverGivesUpBeginsNoBranch(t *testing.T) {
	m := newStores(t).withCopies("data")
	m.takeSnapshot("earlier", copiespb.Snapshot_KIND_DEPLOYMENT, 1)
	m.endUp()
	request := &copiespb.RestoreRequest{Project: "shop", Workspace: "default", Name: "data", SnapshotId: "earlier"}
	m.ok(m.do(&commandpb.CopiesRestore{Request: request, SnapshotId: "present"}))
	if branches := m.store.Read().Project("shop").GetBranches(); len(branches) != 1 {
		t.Fatalf("the branches are %v, want that of the restore", branches)
	}

	m.lose("a")
	m.hasRound("data", 9, "b", "c")
	if base := m.copies("data").GetBase(); base.GetSequence() != 9 {
		t.Fatalf("the volume goes on with %v, want its present files", base)
	}
	if branches := m.store.Read().Project("shop").GetBranches(); len(branches) > 0 {
		t.Errorf("the branches are %v, want none", branches)
	}
}

func TestTheEarlierRoundsOfTwoTakeoversAreKept(t *testing.T) {
	m := newStores(t).withCopies("data")
	for range 3 {
		m.takeOver()
	}
	var got string
	ids := map[string]bool{}
	for _, s := range m.copies("data").GetSnapshots() {
		got += fmt.Sprintf("%d-%d ", s.GetRound().GetGeneration(), s.GetRound().GetSequence())
		ids[s.GetId()] = true
	}
	if want := "2-1 2-2 2-3 3-1 3-2 3-3 "; got != want || len(ids) != 6 {
		t.Errorf("the snapshots are %q with %d IDs, want %q", got, len(ids), want)
	}
}

func TestHangsAndEarlierRoundsAreIgnoredBeforeVersion6(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 5}))
	m.withMachines("a", "b", "c").withStores("a", "b", "c").withCopies("data")
	m.holds("data", "a", &copiespb.Holding{Writing: true, Hung: true})
	m.copiesAre("data", "1 ACTIVE a[b c] []")
	m.takeOver()
	if got := m.copies("data").GetSnapshots(); len(got) > 0 {
		t.Errorf("the volume has the snapshots %v", got)
	}
}
