package check

import (
	"testing"

	"waypoint/rpc/diagnosis/inventory"
)

func TestAppsMoveOnlyWithinTheirPlacement(t *testing.T) {
	onSSD := func(replicas int, machines ...int) func(*inventory.Cluster) {
		return func(c *inventory.Cluster) {
			for _, i := range machines {
				c.Machines[i].Labels = map[string]string{"disk": "ssd"}
			}
			web := &c.Apps[0]
			web.Placement = []string{"disk == ssd"}
			web.Replicas = replicas
			web.Instances = web.Instances[:replicas]
		}
	}
	runScenarios(t, []scenario{
		{name: "two machines match", change: onSSD(2, 0, 1)},
		{name: "one replica could move", change: onSSD(1, 0, 1), want: "a stops single-replica"},
		{name: "one machine matches", change: onSSD(1, 0), want: "a stops bound-app blocks", says: "disk == ssd"},
	})
}
