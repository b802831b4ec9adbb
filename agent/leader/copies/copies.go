// Package copies looks after the volumes with copies, as a task of the leader. It lets the state machine take the steps
// that only time or a drain makes due, and submits the jobs that send apps to the writers of their volumes.
//
// It must not know how commands reach the cluster, nor decide which machine may write.
package copies

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
)

const (
	// busyWait is the longest time between two plans while a volume is not active, since some steps only need time.
	busyWait = 500 * time.Millisecond
	// idleWait is the longest time between two plans while there are volumes.
	idleWait = time.Hour
)

// Plan is the leader.Plan for the volumes of all workspaces.
func Plan(tx *state.Tx, now time.Time) (due []commandpb.Kind, wait time.Duration) {
	wait = untilRebuild(tx, now)
	seen := map[[2]string]bool{}
	for _, v := range tx.AllCopies() {
		project, workspace := v.GetProject(), v.GetWorkspace()
		if seen[[2]string{project, workspace}] {
			continue
		}
		seen[[2]string{project, workspace}] = true
		volumes := tx.CopiesEverOfWorkspace(project, workspace)
		world := tx.CopiesWorld(project, workspace, now)
		isSame := func(a, b *copiespb.Volume) bool { return proto.Equal(a, b) }
		if !slices.EqualFunc(handover.Next(world, volumes), volumes, isSame) {
			advance := &commandpb.CopiesAdvance{Project: project, Workspace: workspace}
			due = append(due, &commandpb.Command_CopiesAdvance{CopiesAdvance: advance})
			continue
		}
		placing, placeWait := planPlacing(tx, world, tx.CopiesOfWorkspace(project, workspace))
		due = append(due, placing...)
		wait = min(wait, placeWait)
		if slices.ContainsFunc(volumes, isChanging) {
			wait = min(wait, busyWait)
		}
	}
	return due, wait
}

// untilRebuild returns how long it is until the next failed machine is given up.
func untilRebuild(tx *state.Tx, now time.Time) time.Duration {
	wait := state.NoTimeout
	for _, m := range tx.Machines() {
		if at, _ := tx.RebuildAt(m); at.After(now) {
			wait = min(wait, at.Sub(now))
		}
	}
	return wait
}

func isChanging(v *copiespb.Volume) bool {
	return v.GetPhase() != copiespb.Volume_PHASE_ACTIVE && !v.GetRemoved()
}
