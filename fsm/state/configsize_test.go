package state

import (
	"fmt"
	"testing"

	"waypoint/api/configpb"
)

// Each new variable is checked, so a node that replays the log does this thousands of times.
func TestConfigThatFitsIsNotGroupedByScope(t *testing.T) {
	w := New().Begin().Command()
	for i := range 1000 {
		Put(w, &configpb.Variable{Scope: &configpb.Scope{Project: "shop"}, Name: fmt.Sprint("V", i)})
	}
	for _, others := range []int{0, MaxConfig} {
		Put(w, &configpb.Variable{Scope: &configpb.Scope{Project: "other"}, Name: "V", Sealed: make([]byte, others)})
		allocations := testing.AllocsPerRun(1, func() {
			if scope, size := w.TooLargeConfig("shop"); scope != nil {
				t.Errorf("%d bytes are too many", size)
			}
		})
		if allocations > 100 {
			t.Errorf("beside %d bytes of another project, the check makes %v allocations", others, allocations)
		}
	}
}
