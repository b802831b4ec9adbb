package handover_test

import (
	"strings"
	"testing"

	"waypoint/api/copiespb"
)

var unreadable = &copiespb.Integrity{Damage: &copiespb.Damage{Files: []string{"file"}}}

func TestDamageLosesNoConfirmedWriteAndEndsWithASoundWriter(t *testing.T) {
	for seed := range uint64(seeds / 2) {
		m := newModel(seed, allRules)
		for range steps {
			m.step()
			if m.IntN(40) == 0 {
				m.integrity[m.nodes[m.IntN(len(m.nodes))].name] = []*copiespb.Integrity{nil, unreadable}[m.IntN(2)]
			}
		}
		m.heal()
		m.heal()
		v := m.row()
		if m.failure != "" {
			t.Fatalf("seed %d: %s: %v", seed, m.failure, v)
		}
		hasSound := v.Damage("a") == nil || v.Damage("b") == nil || v.Damage("c") == nil
		isWell := v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && (v.Damage(v.GetWriter()) == nil) == hasSound
		if !isWell && !m.replaced && len(m.confirmed) > 0 {
			t.Fatalf("seed %d: the volume does not settle on a sound writer: %v", seed, v)
		}
	}
}

func TestDamageCountsOnlyWhenAllServersKnowOfIt(t *testing.T) {
	m := newModel(0, allRules)
	m.world.BeforeVersion6 = true
	m.integrity["a"] = unreadable
	m.heal()
	if m.row().GetWriter() != "a" {
		t.Fatalf("the volume has moved: %v", m.row())
	}
	m.world.BeforeVersion6 = false
	m.heal()
	err := m.world.Move([]*copiespb.Volume{m.row()}, "a")
	if err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Fatalf("a move back to the damaged copy returns %v", err)
	}
}
