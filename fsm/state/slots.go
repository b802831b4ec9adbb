package state

import (
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
)

// SlotPool is a kind of a runner's slots. Transfers have their own, so that no deployment waits for a download.
type SlotPool int

// These are the pools.
const (
	NoSlot SlotPool = iota
	OrdinarySlot
	TransferSlot
)

// minTransferSlots lets small sites pass a few large ones.
const minTransferSlots = 4

// SlotPoolOf returns the kind of slot that a job occupies while it runs.
func SlotPoolOf(tx *Tx, spec *jobpb.Spec) SlotPool {
	hasPools := tx.Meta().NodeVersion >= 8
	switch {
	case !spec.OccupiesSlot() || (hasPools && spec.IsPart()):
		return NoSlot
	case hasPools && spec.TransfersData():
		return TransferSlot
	}
	return OrdinarySlot
}

// Size returns how many slots of the pool a runner has.
func (p SlotPool) Size(runner *runnerpb.Runner) int {
	if p == TransferSlot {
		return max(int(runner.GetSlots()), minTransferSlots)
	}
	return max(int(runner.GetSlots()), 1)
}

// FreeSlots returns how many slots a runner has left for jobs like one that needs a slot.
func FreeSlots(tx *Tx, runner *runnerpb.Runner, spec *jobpb.Spec) int {
	pool := max(SlotPoolOf(tx, spec), OrdinarySlot)
	free := pool.Size(runner)
	for _, job := range tx.JobsWorkedOn(runner.GetId()) {
		if SlotPoolOf(tx, job.GetSpec()) == pool {
			free--
		}
	}
	return free
}
