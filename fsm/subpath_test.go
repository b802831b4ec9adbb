package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/errs"
)

func TestSubpathsAreRecordedOnceAllHoldersCanShowThem(t *testing.T) {
	m := newStores(t).withCopies("data")
	for _, name := range []string{"a", "b", "c"} {
		m.provide("data", &copiespb.ProvideRequest{Subpaths: []string{"early"}})
		facts := &machinepb.Facts{BootId: "boot1", Store: &copiespb.StoreFacts{Key: []byte(name), ShowsSubpaths: true}}
		m.ok(m.as(m.store.Read().Machine(name).GetTokenId(), &commandpb.MachineReport{Facts: facts}))
	}
	m.ok(m.provide("data", &copiespb.ProvideRequest{Subpaths: []string{"logs"}}))
	m.ok(m.provide("data", &copiespb.ProvideRequest{Subpaths: []string{"logs", "db"}}))
	many := &copiespb.ProvideRequest{}
	for i := range copiespb.MaxSubpaths {
		many.Subpaths = append(many.Subpaths, fmt.Sprint(i))
	}
	m.refused(errs.Exhausted, m.provide("data", many))
	if got := m.copies("data").GetSubpaths(); !slices.Equal(got, []string{"db", "logs"}) {
		t.Errorf("the subpaths are %q", got)
	}
}
