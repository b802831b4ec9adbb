package copies

import (
	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

// This file decides when a volume is full. The quotas of btrfs make rounds many times slower, so the decisions rest on
// measured sizes.

const (
	// slack is growth for which no volume is blamed, in bytes.
	slack = 4 << 20
	// leftPerTaken is how many bytes of the reserve a volume must leave for each one that it takes. So the first volume
	// that grows gets a quarter, the next one a quarter of the rest, and a large volume that does not grow is never full.
	leftPerTaken = 3
	// overrunShare is the part of the reserve by which a volume may grow at noWrites, before its apps are stopped.
	overrunShare = 16
)

const (
	notFull    = copiespb.Shortage_STAGE_UNSPECIFIED
	smallFiles = copiespb.Shortage_STAGE_SMALL_FILES
	noWrites   = copiespb.Shortage_STAGE_NO_WRITES
	stopped    = copiespb.Shortage_STAGE_STOPPED
)

// growth measures from the lowest size that it has seen. The zero value begins with the next size.
type growth struct {
	base    uint64
	hasBase bool
}

// to returns the growth up to a size.
func (g *growth) to(bytes uint64) uint64 {
	if !g.hasBase || bytes < g.base {
		*g = growth{base: bytes, hasBase: true}
	}
	return bytes - g.base
}

// intoReserve returns the growth since the store last had more left than its reserve.
func (g *growth) intoReserve(bytes uint64, room btrfs.Room) uint64 {
	if !room.IsShort() {
		*g = growth{}
	}
	return g.to(bytes)
}

// exceedsShare reports whether a volume has taken more of the reserve than it may.
func exceedsShare(taken, free uint64) bool { return taken > max(free/leftPerTaken, slack) }

// quota is what a writer has decided about its volume.
type quota struct {
	stage   copiespb.Shortage_Stage
	ofStore bool   // whether the reserve sets the limit, and not the volume's size
	taken   growth // into the reserve
	overrun growth // in the present stage
}

// resumeQuota continues from a report, so that a restart gives a full volume no further share of the reserve.
func resumeQuota(s *copiespb.Shortage) quota {
	return quota{stage: s.GetStage(), ofStore: s.GetOfStore(), taken: growth{s.GetBaseBytes(), s.IsFull()}}
}

// decide takes a measurement that was made after the present stage took effect. A size of 0 is no limit.
func (q *quota) decide(bytes, size uint64, room btrfs.Room) {
	taken := q.taken.intoReserve(bytes, room)
	free := room.Free
	if q.ofStore {
		free /= 2 // The room varies with each round, and that must not let the volume go on.
	}
	isOverSize := size != 0 && bytes > size
	q.ofStore = !isOverSize && exceedsShare(taken, free)
	overrun := q.overrun.to(bytes)
	switch {
	case !isOverSize && !q.ofStore:
		q.enter(notFull)
	case q.stage == notFull:
		q.enter(smallFiles)
	case q.stage == smallFiles && overrun > slack:
		q.enter(noWrites)
	case q.stage == noWrites && overrun > max(room.Reserve/overrunShare, slack):
		q.enter(stopped)
	}
}

func (q *quota) enter(stage copiespb.Shortage_Stage) {
	q.stage = stage
	q.overrun = growth{}
}

// headroom returns how much a volume can grow until it is full, and whether the store sets that limit.
func (q *quota) headroom(bytes, size uint64, room btrfs.Room) (left uint64, ofStore bool) {
	taken := bytes - min(bytes, q.taken.base)
	forOthers := min(room.Reserve, room.Free+taken) / (leftPerTaken + 1) * leftPerTaken
	left = room.Free - min(room.Free, forOthers)
	if own := size - min(size, bytes); size != 0 && own <= left {
		return own, false
	}
	return left, true
}

// refusesRounds reports whether a copy takes no more of a volume, whose size is 0 until its writer has reported one. A
// copy gives more than a writer does, so among equal stores a full volume keeps its copies.
func refusesRounds(g *growth, bytes uint64, room btrfs.Room) bool {
	return bytes != 0 && exceedsShare(g.intoReserve(bytes, room), room.Free) && room.Free < room.Reserve/2
}
