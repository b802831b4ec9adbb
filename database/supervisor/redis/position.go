package redis

import (
	"cmp"
	"fmt"
	"time"
)

// position says how new the data of a member is, without comparing clocks. Redis's own offset does not suffice, because it
// begins at zero again when a primary restarts.
type position struct {
	Epoch int64 // in which Sentinel has named the primary that the data comes from
	// Run counts the replication IDs of that primary, which gets a new one at each start. An epoch has one primary, so
	// one member counts all its runs. Zero means that the position is not known.
	Run           int64
	Offset        int64 // in the replication stream
	ReplicationID string
}

// positionFormat has a fixed width, so that a position can be overwritten in place, also on a full disk.
const positionFormat = "%020d %020d %020d %40s\n"

func (p position) known() bool { return p.Run > 0 }

// text returns the content of the file "synced".
func (p position) text() string {
	if !p.known() {
		return ""
	}
	return fmt.Sprintf(positionFormat, p.Epoch, p.Run, p.Offset, p.ReplicationID)
}

// parsePosition returns an unknown position for anything but a complete text.
func parsePosition(text string) position {
	var p position
	_, err := fmt.Sscanf(text, "%d %d %d %s\n", &p.Epoch, &p.Run, &p.Offset, &p.ReplicationID)
	if err != nil || !p.known() || p.text() != text {
		return position{}
	}
	return p
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.Run, other.Run), cmp.Compare(p.Offset, other.Offset))
}

// ofPrimary returns the position of a primary that was at p. A primary whose position is not known may have lost its
// count, as by running the scripts meanwhile. It continues at the current Unix time, which is beyond the runs that it
// has counted, so that a replica which has been away since one of those runs does not look newer.
func (p position) ofPrimary(epoch int64, redis *info, unixTime int64) position {
	switch {
	case !p.known():
		p.Run = max(1, unixTime)
	case p.ReplicationID != redis.replicationID:
		p.Run++
	}
	return position{Epoch: epoch, Run: p.Run, Offset: redis.offset, ReplicationID: redis.replicationID}
}

// laterRun stands for the replication ID in the position of a replica that has not learned its primary's run yet.
const laterRun = "later"

// ofReplica returns the position of a replica that was at p. It takes epoch and run from its primary's disk. Until that
// disk has the replication ID that the replica follows, the replica only knows that it is beyond its previous run.
func (p position) ofReplica(redis *info, peers map[int]disk) position {
	primary, answered := peers[redis.follows]
	if answered && (!primary.position.known() || primary.position.ReplicationID == redis.replicationID) {
		p = primary.position
	}
	switch {
	case p.ReplicationID == redis.replicationID:
		p.Offset = redis.offset
	case p.known() && p.ReplicationID != laterRun:
		p = position{Epoch: p.Epoch, Run: p.Run + 1, ReplicationID: laterRun}
	}
	return p
}

// disk is what the files in the directory "state" of a member say. The other members can read that directory.
type disk struct {
	synced     bool // the member has data
	replicated bool // the data has been on another member too, so this member is never the primary by itself again
	position   position
	syncedAt   time.Time // by the member's own wall clock
}

// isNewerThan compares positions. The scripts of release 0.2 record none, and compare the times of the files. Two
// members must use the same rule, or each could wait for the other. So the times decide while a position is missing,
// until package legacy is removed.
func (d disk) isNewerThan(other disk) bool {
	if d.position.known() && other.position.known() {
		return d.position.compare(other.position) > 0
	}
	return d.syncedAt.After(other.syncedAt)
}
