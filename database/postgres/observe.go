package postgres

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/database"
)

// published is the value of a member's key, see touch_member in Patroni's ha.py.
type published struct {
	Role, State string
	Version     string
	Replication string `json:"replication_state"`
	Timeline    uint64
	Position    uint64 `json:"xlog_location"`
	Tags        struct {
		Task   string
		NoSync bool
	}
	lease int64
}

// isDetached reports whether a replica is known to get no WAL from its primary. Not each Patroni before 4 tells that.
func (p published) isDetached() bool {
	major, _, _ := strings.Cut(p.Version, ".")
	number, _ := strconv.Atoi(major)
	return number >= 4 && p.Replication != "streaming"
}

// IsLeaderKey reports whether a key is the lock, whose value is the name of the primary.
func IsLeaderKey(key string) bool {
	rest, isPatronis := strings.CutPrefix(key, keyPrefix)
	_, name, _ := strings.Cut(rest, "/")
	return isPatronis && name == "leader"
}

// Observe implements database.Engine. It ignores keys that it cannot read.
func (Engine) Observe(keys []database.Key) (map[string]database.Observed, bool) {
	var leader string
	var history []byte
	var settings struct {
		Synchronous bool `json:"synchronous_mode_strict"`
	}
	var sync struct {
		Leader   string
		Standbys string `json:"sync_standby"`
	}
	members := map[string]published{}
	for _, key := range keys {
		_, name, _ := strings.Cut(strings.TrimPrefix(key.Name, keyPrefix), "/")
		member, isMember := strings.CutPrefix(name, "members/")
		p := published{lease: key.Lease}
		switch {
		case name == "leader":
			leader = string(key.Value)
		case name == "history":
			history = key.Value
		case name == "config":
			_ = json.Unmarshal(key.Value, &settings)
		case name == "sync":
			_ = json.Unmarshal(key.Value, &sync)
		case isMember && json.Unmarshal(key.Value, &p) == nil:
			members[member] = p
		}
	}
	busyStates := []string{
		"creating replica", "running custom bootstrap script", "starting", "starting after custom bootstrap",
	}
	forUsers := strings.NewReplacer(
		"creating replica", database.StateCopying,
		"running custom bootstrap script", "restoring",
	)
	primary := members[leader]
	newest := newestPosition(members, leader)
	all := make(map[string]database.Observed, len(members))
	for name, p := range members {
		s := &databasepb.MemberStatus{Timeline: p.Timeline, Draining: p.Tags.NoSync}
		s.Busy = slices.Contains(busyStates, p.State)
		s.Failed = p.State == "start failed"
		s.State = forUsers.Replace(p.State)
		switch {
		case p.State != "running":
		case name == leader && (p.Role == "primary" || p.Role == "master"):
			s.Role = databasepb.Role_ROLE_PRIMARY
		case leader == "" || name == leader || p.Role != "replica":
			s.State = "waiting for a primary"
			s.Busy = p.Role == "uninitialized"
		case p.Timeline != primary.Timeline:
			s.State = "catching up"
		case sync.Leader == leader && slices.Contains(strings.Split(sync.Standbys, ","), name):
			s.Role = databasepb.Role_ROLE_SYNC_REPLICA
		case p.isDetached():
			s.State = "not streaming from the primary"
		default:
			s.Role = databasepb.Role_ROLE_REPLICA
		}
		if p.Position > 0 && newest > p.Position {
			s.LagBytes = newest - p.Position
		}
		observed := database.Observed{Status: s, Task: p.Tags.Task, Lease: p.lease}
		if name == leader {
			observed.Promotion = promotionOf(leader, history)
		}
		all[name] = observed
	}
	return all, settings.Synchronous
}

// newestPosition returns the position in the WAL from which lags count. Without a primary it is that of the member which
// has the most, so that a repair can choose this one.
func newestPosition(members map[string]published, leader string) (newest uint64) {
	if primary, found := members[leader]; found {
		return primary.Position
	}
	for _, p := range members {
		newest = max(newest, p.Position)
	}
	return newest
}

// promotionOf reads the key "history", see update_cluster_history in Patroni's ha.py. Each line has a timeline that has
// ended, a position, a reason and, if Patroni has seen the promotion, its time and the new primary.
func promotionOf(primary string, history []byte) database.Promotion {
	const timeColumn, memberColumn = 3, 4
	var lines [][memberColumn + 1]any
	if json.Unmarshal(history, &lines) != nil {
		return database.Promotion{}
	}
	var promotion database.Promotion
	// A primary that restarts is promoted again, so the oldest of its last lines counts.
	for _, line := range slices.Backward(lines) {
		member, _ := line[memberColumn].(string)
		if member != primary {
			promotion.From = member
			break
		}
		at, _ := line[timeColumn].(string)
		promotion.At, _ = time.Parse(time.RFC3339, at)
	}
	if promotion.At.IsZero() {
		return database.Promotion{}
	}
	return promotion
}
