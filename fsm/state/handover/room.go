package handover

import (
	"slices"

	"waypoint/api/copiespb"
)

// Room orders the machines that could take a volume. It excludes one only from getting a copy in the place of another,
// so no takeover waits for room.

// sparePercent is how much of its memory and of its store a machine with room has left after it has taken a group.
const sparePercent = 15

// Space is the memory or the store of a machine, in bytes. The zero value stands for a size that is not known.
type Space struct {
	Size int64
	Free int64 // negative if more is reserved than there is
}

// Less returns the space after it has taken a load.
func (s Space) Less(load int64) Space { return Space{Size: s.Size, Free: s.Free - load} }

// shortfall returns how many bytes are missing to take a load and still have the spare part.
func (s Space) shortfall(load int64) int64 {
	if s.Size == 0 {
		return 0
	}
	return max(0, load+s.Size/100*sparePercent-s.Free)
}

// Demand is the memory that an app needs on the writer of its volumes.
type Demand struct {
	Volumes []string // IDs
	Bytes   int64
}

// memoryOf returns how many bytes the apps of a group need.
func (w World) memoryOf(group []*copiespb.Volume) (bytes int64) {
	for _, d := range w.Demands {
		isMounted := func(v *copiespb.Volume) bool { return slices.Contains(d.Volumes, v.GetId()) }
		if slices.ContainsFunc(group, isMounted) {
			bytes += d.Bytes
		}
	}
	return bytes
}

// memory returns the memory of the machines by their names, as far as decisions may depend on it.
func (w World) memory() map[string]Space {
	if w.BeforeVersion6 || w.Memory == nil {
		return nil
	}
	return w.Memory()
}

// fitsStore reports whether the store of a machine has room once it has a copy of each of the volumes.
func (w World) fitsStore(m Machine, volumes ...*copiespb.Volume) bool {
	var load int64
	for _, v := range volumes {
		if v.Holder(m.Name) == nil {
			load += Bounded(v.Bytes())
		}
	}
	return w.BeforeVersion6 || m.Store.shortfall(load) == 0
}

// reserve takes the room for a new copy of a volume from a machine.
func (w World) reserve(name string, v *copiespb.Volume) {
	for i, m := range w.Machines {
		if m.Name == name && !w.BeforeVersion10 {
			w.Machines[i].Store = m.Store.Less(Bounded(v.Bytes()))
		}
	}
}

// Arriving returns the bytes of a volume that are yet to reach a holder, and that the report of its store lacks.
func Arriving(v *copiespb.Volume, h *copiespb.Holder) int64 {
	hasFiles := h.GetMachine() == v.GetWriter() || slices.Contains(v.GetConfirmers(), h.GetMachine())
	if hasFiles || h.GetLeaving() || h.GetHolding().GetRound() != nil {
		return 0
	}
	return Bounded(v.Bytes())
}

// Bounded converts a reported number of bytes. It cuts off what no machine has, so that sums cannot overflow.
func Bounded(bytes uint64) int64 { return int64(min(bytes, 1<<48)) }
