package fsm

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/machinepb"
	"waypoint/fsm/state"
)

// leastMemoryChange is the smallest change of a deployment's use of memory that is recorded. Each change of a
// deployment's row wakes all that watch it.
const leastMemoryChange = 32 << 20

// noteMemory records what instances use, by their IDs, in their deployments and in the new row of their machine. The
// figures are needed when the machine is lost, and nobody can measure them any more.
func noteMemory(o *op, row *machinepb.Machine, instances map[string]uint64) {
	if !o.active(nodeVersion6) {
		return
	}
	row.PlannedMemoryBytes, row.MovableMemoryBytes = 0, 0
	largest := map[string]uint64{}
	for _, id := range slices.Sorted(maps.Keys(instances)) {
		d := o.Deployment(o.Instance(id).GetDeploymentId())
		used := min(instances[id], row.GetFacts().GetMemoryBytes())
		if state.MovesMemory(d) && o.active(nodeVersion10) {
			row.MovableMemoryBytes += used
		}
		if state.PlansMemory(d) {
			row.PlannedMemoryBytes += used
			largest[d.GetId()] = max(largest[d.GetId()], used)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(largest)) {
		recorded := o.Deployment(id).GetUsedMemoryBytes()
		change := max(recorded, largest[id]) - min(recorded, largest[id])
		if change >= max(leastMemoryChange, recorded/10) {
			d := proto.CloneOf(o.Deployment(id))
			d.UsedMemoryBytes = largest[id]
			state.Put(o.WriteTx, d)
		}
	}
}
