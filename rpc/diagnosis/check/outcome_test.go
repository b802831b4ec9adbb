package check

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
	"waypoint/rpc/machine/list"
)

func TestWhatWouldBecomeOfEachWorkload(t *testing.T) {
	c := healthy("a", "b", "c")
	onA := []inventory.Instance{{Machine: "a", Serves: true}}
	c.Apps = append(c.Apps,
		inventory.App{Ref: ref("wiki"), Replicas: 1, Platform: mobility.Pinned, Home: "a", Instances: onA},
		inventory.App{Ref: ref("blog"), Replicas: 1, Platform: mobility.OnCopies, Home: "a", Instances: onA, Standbys: []string{"b"}})
	copies := &copiespb.Volume{Writer: "a", Confirmers: []string{"b"}, Holders: []*copiespb.Holder{{Machine: "a"}, {Machine: "b"}}}
	c.Volumes = []inventory.Volume{{Ref: ref("plain"), Machine: "a"}, {Ref: ref("files"), Machine: "a", Copies: copies}}
	expect := func(machine int, want string) {
		t.Helper()
		statuses := list.Machines(c)
		Run(c, statuses...)
		var got []string
		for _, w := range statuses[machine].GetWorkloads() {
			outcome := strings.TrimPrefix(w.GetIfOff().String(), "OUTCOME_")
			got = append(got, fmt.Sprint(w.GetApp().GetApp(), " ", outcome, w.GetMovesTo()))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect(0, "web MOVES[b c] wiki STOPS[] blog MOVES[b] db MOVES[b] plain STOPS[] files MOVES[b]")
	expect(1, "web MOVES[a c] db CONTINUES[] files CONTINUES[]")
	switchOff(c, 2) // Nothing moves without a quorum.
	expect(0, "web CONTINUES[] wiki STOPS[] blog STOPS[] db STOPS[] plain STOPS[] files STOPS[]")
	expect(2, "db UNSPECIFIED[]")
}
