package handover_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
)

func TestGroupsNeitherOverlapNorSplitAnApp(t *testing.T) {
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := handover.World{Needs: make([][]string, 4)}
		var volumes []*copiespb.Volume
		for i := range 7 {
			v := &copiespb.Volume{Id: fmt.Sprint(i), Writer: fmt.Sprint(random.IntN(2))}
			v.Options = &copiespb.Options{Copies: 1 + random.Uint32N(5)}
			volumes = append(volumes, v)
			for range random.IntN(3) {
				app := random.IntN(len(w.Needs))
				w.Needs[app] = append(w.Needs[app], v.GetId())
			}
		}
		for _, v := range volumes {
			group := w.Group(volumes, v)
			for _, other := range volumes {
				mountsBoth := func(ids []string) bool {
					return slices.Contains(ids, v.GetId()) && slices.Contains(ids, other.GetId())
				}
				mustJoin := v == other || (v.GetWriter() == other.GetWriter() && slices.ContainsFunc(w.Needs, mountsBoth))
				joins := slices.Contains(group, other)
				holdsBack := joins && other.GetOptions().GetCopies() == 1 && !w.IsPinned(volumes, v)
				if (mustJoin && !joins) || holdsBack || joins != slices.Equal(group, w.Group(volumes, other)) {
					t.Fatalf("seed %d: the group of %v is %v, which is wrong about %v", seed, v, group, other)
				}
			}
		}
	}
}
