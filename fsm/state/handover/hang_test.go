package handover_test

import (
	"testing"

	"waypoint/api/copiespb"
)

func TestNoReportOfAHangLosesAConfirmedWrite(t *testing.T) {
	for seed := range uint64(seeds) {
		m := newModel(seed, allRules)
		for range steps {
			m.step()
			if m.IntN(30) > 0 {
				continue
			}
			// The machine goes on, as it does when its store answers again before the cluster has heard of that.
			m.command(func(v *copiespb.Volume) {
				if holding := v.Holder(m.nodes[m.IntN(len(m.nodes))].name).GetHolding(); holding != nil {
					holding.Hung = true
				}
			})
		}
		m.heal()
		isStuck := m.row().GetPhase() != copiespb.Volume_PHASE_ACTIVE && !m.replaced && len(m.confirmed) > 0
		if m.failure != "" || isStuck {
			t.Fatalf("seed %d: the failure is %q, and the volume is %v", seed, m.failure, m.row())
		}
	}
}
