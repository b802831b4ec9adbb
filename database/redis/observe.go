package redis

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
)

// published is the value of a member's key, see the type report of the supervisor. Members are known by the numbers
// that end their names.
type published struct {
	State    string         // "primary", "replica", or for display
	Epoch    int64          // of Sentinel's configuration, which each failover raises
	Primary  int            // the member's own number, or that of the primary that it follows
	Lags     map[int]uint64 // of a primary's replicas, in bytes
	Task     string
	Draining bool
	lease    int64
}

// Observe implements database.Engine. It ignores keys that it cannot read. The key of a lost primary lasts longer than
// a failover, so only a primary of the newest epoch counts.
func (Engine) Observe(keys []database.Key) (map[string]database.Observed, bool) {
	members := map[string]published{}
	var newest int64
	for _, key := range keys {
		p := published{lease: key.Lease}
		name, isMember := strings.CutPrefix(key.Name, "members/")
		if isMember && json.Unmarshal(key.Value, &p) == nil {
			members[name] = p
			newest = max(newest, p.Epoch)
		}
	}
	var primary published
	for _, p := range members {
		if p.State == "primary" && p.Epoch == newest {
			primary = p
		}
	}
	all := make(map[string]database.Observed, len(members))
	for name, p := range members {
		s := &databasepb.MemberStatus{State: p.State, Draining: p.Draining}
		switch {
		case p.State == "primary" && p.Primary == primary.Primary:
			s.Role = databasepb.Role_ROLE_PRIMARY
			s.State = "running"
		case p.State == "primary":
			s.State = "replaced as the primary"
		case p.State == "replica" && p.Primary == primary.Primary:
			number, _ := strconv.Atoi(name[strings.LastIndexByte(name, '-')+1:])
			s.Role = databasepb.Role_ROLE_REPLICA
			s.State = "running"
			s.LagBytes = primary.Lags[number]
		case p.State == "replica":
			s.State = "waiting for a primary"
		default:
			s.Busy = slices.Contains([]string{"restoring", "loading its data", database.StateCopying}, p.State)
		}
		all[name] = database.Observed{Status: s, Task: p.Task, Lease: p.lease}
	}
	return all, false
}
