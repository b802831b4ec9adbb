package handover_test

import (
	"slices"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
)

// holdersOf returns the names of a volume's holders as one word. Those that are leaving are in upper case.
func holdersOf(v *copiespb.Volume) (names string) {
	for _, h := range v.GetHolders() {
		if h.GetLeaving() {
			names += strings.ToUpper(h.GetMachine())
		} else {
			names += h.GetMachine()
		}
	}
	return names
}

func TestACopyIsRebuiltBeforeTheOldOneGoes(t *testing.T) {
	m := newModelOf(5, 1, allRules)
	wantHolders := func(when, want string) {
		t.Helper()
		if got := holdersOf(m.row()); got != want {
			t.Fatalf("%s, the holders are %s, want %s", when, got, want)
		}
	}
	m.settle()
	m.nodes[1].crash()
	m.miss(m.nodes[1])
	m.settle()
	wantHolders("just after the loss", "abc")

	m.world.Machines[1].GivenUp = true
	m.world.Machines[3].Emptied = true
	m.command(func(*copiespb.Volume) {})
	wantHolders("once the machine is given up", "abce")

	m.settle()
	wantHolders("when the new copy confirms", "aBce")
	if acks := m.row().GetAcks(); acks != 2 {
		t.Errorf("a write waits for %d copies, want 2", acks)
	}

	m.heal()
	wantHolders("after the machine's return", "ace")
}

// whole returns an active volume on a, b and c, whose writer has reported its size.
func whole(id string, bytes uint64) *copiespb.Volume {
	v := &copiespb.Volume{
		Id: id, Writer: "a", Confirmers: []string{"b", "c"}, Phase: copiespb.Volume_PHASE_ACTIVE, Options: &copiespb.Options{Copies: 3},
	}
	for _, name := range []string{"a", "b", "c"} {
		v.Holders = append(v.Holders, &copiespb.Holder{Machine: name, Holding: &copiespb.Holding{Bytes: bytes}})
	}
	return v
}

// inZones returns machines from a on, each in the zone of one letter.
func inZones(zones string) (w handover.World) {
	for i, zone := range zones {
		m := handover.Machine{Name: string(rune('a' + i)), Zone: strings.Trim(string(zone), "-"), Storable: true, Working: true}
		w.Machines = append(w.Machines, m)
	}
	return w
}

func TestARebuildStaysWithinTheRoomOfTheDisks(t *testing.T) {
	w := inZones("----")
	w.Machines[1].Down, w.Machines[1].Lost, w.Machines[1].GivenUp = true, true, true
	w.Machines[3].Store = handover.Space{Size: 1000, Free: 1000}
	volumes := []*copiespb.Volume{whole("first", 500), whole("second", 500), whole("small", 100)}
	for _, v := range volumes {
		v.Confirmers = []string{"c"}
	}

	var got []string
	for _, v := range handover.Next(w, volumes) {
		got = append(got, holdersOf(v))
	}
	if want := []string{"abcd", "abc", "abcd"}; !slices.Equal(got, want) {
		t.Errorf("the holders are %v, want %v", got, want)
	}
}

func TestCopiesGoToDifferentZones(t *testing.T) {
	for zones, want := range map[string]string{
		"-----": "abc", "xyzxy": "abc", "xxyyz": "aBce", "xxxyz": "aBCde", "xxyxy": "abc", "xxx--": "abc",
	} {
		w, v := inZones(zones), whole("v", 0)
		for range 5 {
			v = handover.Next(w, []*copiespb.Volume{v})[0]
			if again := handover.Next(w, []*copiespb.Volume{v})[0]; holdersOf(again) != holdersOf(v) && !strings.ContainsAny(holdersOf(v), "BC") {
				t.Fatalf("in the zones %s, the holders %s become %s before the new copy has arrived", zones, holdersOf(v), holdersOf(again))
			}

			v.Confirmers = nil
			for _, h := range v.GetHolders()[1:] {
				if !h.GetLeaving() {
					v.Confirmers = append(v.Confirmers, h.GetMachine())
				}
			}
		}
		if got := holdersOf(v); got != want {
			t.Errorf("in the zones %s, the holders are %s, want %s", zones, got, want)
		}
	}

	w, v := inZones("xxyyz"), &copiespb.Volume{Id: "v", Options: &copiespb.Options{Copies: 3}}
	if err := w.Create(v, nil); err != nil {
		t.Fatal(err)
	}
	if got := holdersOf(handover.Next(w, []*copiespb.Volume{v})[0]); got != "ace" {
		t.Errorf("a new volume is on %s, want ace", got)
	}
}
