package handover_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/placement"
)

// writtenOn returns a workspace for each word, with an app of 100 bytes and a volume on the machine of each letter.
func writtenOn(words string) (workspaces []handover.Workspace) {
	for i, word := range strings.Fields(words) {
		var w handover.Workspace
		var ids []string
		for j, writer := range word {
			id := fmt.Sprint(i, ".", j)
			ids = append(ids, id)
			w.Volumes = append(w.Volumes, &copiespb.Volume{Id: id, Writer: string(writer), Phase: copiespb.Volume_PHASE_ACTIVE})
		}
		for _, name := range []string{"a", "b", "c"} {
			m := handover.Machine{Name: name, Storable: true, Working: true, Traits: placement.Machine{Name: name}}
			w.World.Machines = append(w.World.Machines, m)
			for _, v := range w.Volumes {
				v.Holders = append(v.Holders, &copiespb.Holder{Machine: name})
				if name != v.GetWriter() {
					v.Confirmers = append(v.Confirmers, name)
				}
			}
		}
		w.World.Needs = [][]string{ids}
		w.World.Demands = []handover.Demand{{Volumes: ids, Bytes: 100}}
		workspaces = append(workspaces, w)
	}
	return workspaces
}

func TestSpread(t *testing.T) {
	for _, tt := range []struct {
		name, writers, want string
		first               func(*handover.Workspace)
		memory              map[string]handover.Space
	}{
		{name: "after reboots", writers: "a a a c c c c", want: "3.0>b 0.0>b"},
		{name: "even enough", writers: "a a b c"},
		{name: "off the spare", writers: "a b c", want: "2.0>a",
			first: func(w *handover.Workspace) { w.World.Machines[2].Spare = true }},
		{name: "not onto the spare", writers: "a a b b",
			first: func(w *handover.Workspace) { w.World.Machines[2].Spare = true }},
		{name: "on the spare for lack of memory", writers: "a b c",
			first:  func(w *handover.Workspace) { w.World.Machines[2].Spare = true },
			memory: map[string]handover.Space{"a": {Size: 1000, Free: 100}, "b": {Size: 1000, Free: 100}}},
		{name: "a group is not split", writers: "aaa"},
		{name: "one pause instead of two", writers: "a a aa cc", want: "2.0>b"},
		{name: "memory for one", writers: "a a a c c c c", want: "3.0>b",
			memory: map[string]handover.Space{"b": {Size: 1000, Free: 300}}},
		{name: "a full store", writers: "a a", want: "0.0>c",
			first: func(w *handover.Workspace) { w.World.Machines[1].Store = handover.Space{Size: 1000, Free: 100} }},
		{name: "a user's choice stays", writers: "a a", want: "1.0>b",
			first: func(w *handover.Workspace) { w.Volumes[0].ChosenWriter = "a" }},
		{name: "a user's choice returns", writers: "a", want: "0.0>c",
			first: func(w *handover.Workspace) { w.Volumes[0].ChosenWriter = "c" }},
		{name: "placement", writers: "a a", want: "0.0>c",
			first: func(w *handover.Workspace) { w.World.Placement = map[string][]string{"0.0": {"name != b"}} }},
		{name: "copies that lag", writers: "a a", want: "1.0>b",
			first: func(w *handover.Workspace) { w.Volumes[0].Confirmers = nil }},
		{name: "a job", writers: "a a", want: "1.0>b", first: func(w *handover.Workspace) { w.Busy = true }},
		{name: "no app", writers: "a a", first: func(w *handover.Workspace) { w.World.Needs = nil }},
	} {
		workspaces := writtenOn(tt.writers)
		if tt.first != nil {
			tt.first(&workspaces[0])
		}
		var moves []string
		for _, step := range handover.Spread(workspaces, tt.memory) {
			moves = append(moves, step.Group[0].GetId()+">"+step.To)
		}
		if got := strings.Join(moves, " "); got != tt.want {
			t.Errorf("%s: the moves are %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestSpreadEvensOutWithTheFewestMoves(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		counts := []int{random.IntN(12), random.IntN(12), random.IntN(12)}
		words := strings.Repeat("a ", counts[0]) + strings.Repeat("b ", counts[1]) + strings.Repeat("c ", counts[2])
		total := counts[0] + counts[1] + counts[2]
		fewest := 0
		for i, count := range slices.Sorted(slices.Values(counts)) {
			fewest += max(0, count-(total+i)/3)
		}
		steps := handover.Spread(writtenOn(words), nil)
		for _, step := range steps {
			counts[step.Group[0].GetWriter()[0]-'a']--
			counts[step.To[0]-'a']++
		}
		if slices.Max(counts)-slices.Min(counts) > 1 || len(steps) != fewest {
			t.Errorf("seed %d: %d moves lead to %v, and %d would even it out", seed, len(steps), counts, fewest)
		}
	}
}
