package check

import (
	"strings"
	"testing"

	"waypoint/api/machinepb"
	"waypoint/rpc/diagnosis/inventory"
)

func TestOneMachineIsJudgedByItsBackups(t *testing.T) {
	const good = "with backups in a bucket"
	for want, change := range map[string]func(*inventory.Cluster){
		good:             func(*inventory.Cluster) {},
		"in no bucket":   func(c *inventory.Cluster) { c.State.Bucket = "" },
		"would be lost":  func(c *inventory.Cluster) { c.Databases[0].Backup.Bucket = "" },
		"need attention": func(c *inventory.Cluster) { c.State.Problem = "access denied" },
		"an app is down": func(c *inventory.Cluster) { c.Apps[0].Instances = nil },
	} {
		c := healthy("a")
		c.OneMachine = true
		c.State.Bucket = "s3://acme"
		change(c)
		result := Run(c)
		if !strings.Contains(result.GetSummary(), want) || result.GetBackedUp() != (want == good) || result.GetSurvives() {
			t.Errorf("want %q, got %v", want, result)
		}
		if len(Blockers(result, "a", machinepb.Drain_REASON_MANUAL)) == 0 {
			t.Error("the only machine can be drained without force")
		}
	}
}
