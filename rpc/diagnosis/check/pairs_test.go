package check

import (
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/rpc/diagnosis/inventory"
)

func TestTheCheckSaysWhichPairStopsWhat(t *testing.T) {
	withVolume := func(acks uint32, confirmers ...string) func(*inventory.Cluster) {
		return withCopies(func(_ *inventory.App, v *copiespb.Volume) { v.Acks, v.Confirmers = acks, confirmers })
	}
	for name, c := range map[string]struct {
		change    func(*inventory.Cluster)
		tolerated uint32
		pairs     string
		says      string
	}{
		"all is well":            {withVolume(2, "b", "c"), 2, "", "Any two machines can fail safely."},
		"a write is on one copy": {withVolume(0, "b", "c"), 1, "a+b no-takeover, a+c no-takeover", "without a+b or a+c"},
		"a copy lags":            {withVolume(0, "c"), 1, "a+c no-current-copy", "Any one machine"},
		"three members": {func(c *inventory.Cluster) { c.Databases = healthy("a", "b", "c").Databases },
			1, "a+b no-sync-replica, a+c no-sync-replica, b+c no-sync-replica", ""},
		"two machines match": {func(c *inventory.Cluster) { c.Apps[0].Placement = []string{"name != a", "name != b", "name != c"} },
			1, "d+e bound-app", ""},
		"too little memory": {func(c *inventory.Cluster) {
			c.Machines[1].Row.MovableMemoryBytes, c.Machines[4].Row.MovableMemoryBytes = 4*gibibyte, 3*gibibyte
		}, 1, "b+e memory", ""},
		"one is off":        {func(c *inventory.Cluster) { switchOff(c, 4) }, 1, "", "4 of 5 are available"},
		"one stops its app": {func(c *inventory.Cluster) { c.Apps[0].Placement = []string{"name == a"} }, 0, "", "Not every machine"},
	} {
		cluster := healthy("a", "b", "c", "d", "e")
		db := &cluster.Databases[0]
		db.Members = append(db.Members, inventory.Member{Machine: "d", Role: "serving", Connected: true, Standby: true})
		c.change(cluster)

		result := Run(cluster)
		var pairs []string
		for _, pair := range result.GetPairs() {
			for _, f := range pair.GetFindings() {
				pairs = append(pairs, strings.Join(pair.GetMachines(), "+")+" "+f.GetKind())
			}
		}
		if got := strings.Join(pairs, ", "); got != c.pairs || result.GetToleratedFailures() != c.tolerated {
			t.Errorf("%s: %d can fail, with the pairs %q, want %d and %q", name, result.GetToleratedFailures(), got, c.tolerated, c.pairs)
		}
		if text := textOf(result); !strings.Contains(text, c.says) {
			t.Errorf("%s: the result lacks %q:\n%s", name, c.says, text)
		}
	}
}
