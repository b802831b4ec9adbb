package problems

import (
	"fmt"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/api/notifypb"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

// FailoverMemory is the kind of problems that checkCapacity finds.
const FailoverMemory Kind = "failover-memory"

// checkCapacity looks whether the apps fit on the machines that are left after as many failures as the servers survive.
func (s *scan) checkCapacity() {
	key := keyOf(notifypb.TypeServer, "capacity")
	for failures := range min(clusterpb.QuorumOf(s.Servers).Spare(), s.State.ToleratedFailures()) {
		shortage := inventory.MemoryShortage(s.cluster, failures+1)
		if shortage == nil {
			continue
		}

		s.add(&Problem{
			Key:     key,
			Kind:    FailoverMemory,
			Subject: named("cluster", ""),
			Title:   "The apps would not fit in memory without " + strings.Join(shortage.Machines, " and "),
			Detail: fmt.Sprintf("the apps there use %s, and the other machines have %s free",
				amount.Bytes(shortage.Used), amount.Bytes(shortage.Free)),
			Impact: "After a failover, apps would be killed for lack of memory.",
			Remedy: `add memory, run fewer replicas, or add a machine with "waypoint machine add USER@HOST"`,
			advice: advise().withNote("Add memory or a machine, or run fewer replicas.").withCommand("", "waypoint machine add USER@HOST"),
			Hold:   SlowGrace,

			adminOnly: true,
		})
		return
	}
	s.ended(key, "The apps fit in memory after a failover again", "")
}
