package instance

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// newRow returns the row of an instance that says hello. before is its last known
// row, if any.
func (r *Registry) newRow(
	hello *entrypointpb.Hello, d *deploymentpb.Deployment, before *deploymentpb.Instance,
) *deploymentpb.Instance {
	row := &deploymentpb.Instance{
		Id:                 hello.GetInstanceId(),
		DeploymentId:       d.GetId(),
		App:                d.GetApp(),
		DeploymentSequence: d.GetSequence(),
		NodeId:             r.cfg.Node.ID,
		NodeBoot:           r.cfg.Node.BootID,
		Generation:         hello.GetGeneration(),
		Host:               hello.GetHost(),
		Machine:            hello.GetMachine(),
		Build:              hello.GetBuild(),
		Network:            hello.GetNetwork(),
		Address:            hello.GetAddress(),
		CanSleep:           hello.GetCanSleep(),
	}
	setChild(row, hello.GetChild(), before)
	return row
}

// setChild records the child. An instance whose child has ended is attached
// until it says goodbye: the entrypoint may start the child again.
func setChild(row *deploymentpb.Instance, child *entrypointpb.ChildState, before *deploymentpb.Instance) {
	row.State = deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	row.ChildPid = child.GetPid()
	row.ChildStarts = child.GetStarts()
	row.Port = child.GetPort()
	row.LastExitCode = child.GetExitCode()
	row.Phase, row.PhaseReason = phaseOf(child, before)
	row.ChildConfig = child.GetConfigHash()
	row.RestartWanted = child.GetRestartWanted()
	row.EndedNap = child.GetEndedNap()
	row.Sleeps = child.GetSleeps()
	row.Halted = child.GetHalted()
	row.LostNames = child.GetLostNames()
}

// updateRow changes the attachment's row, unless a newer stream has replaced the attachment. The
// caller holds mu.
func (r *Registry) updateRow(a *attachment, change func(*deploymentpb.Instance)) {
	if a.inst.generation != a.row.GetGeneration() {
		return
	}
	row := proto.CloneOf(a.row)
	change(row)
	a.row = row
	r.recorder.Remove(row.GetId(), func(older *commandpb.Command) bool { return older.GetInstanceUpdate() != nil })
	update := &commandpb.InstanceUpdate{
		Id:            row.GetId(),
		NodeId:        row.GetNodeId(),
		NodeBoot:      row.GetNodeBoot(),
		Generation:    row.GetGeneration(),
		State:         row.GetState(),
		ChildPid:      row.GetChildPid(),
		ChildStarts:   row.GetChildStarts(),
		ExitCode:      row.GetExitCode(),
		ChildConfig:   row.GetChildConfig(),
		RestartWanted: row.GetRestartWanted(),
		AskedToEnd:    row.GetAskedToEnd(),
		Phase:         row.GetPhase(),
		PhaseReason:   row.GetPhaseReason(),
		Port:          row.GetPort(),
		LastExitCode:  row.GetLastExitCode(),
		EndedNap:      row.GetEndedNap(),
		Sleeps:        row.GetSleeps(),
		Halted:        row.GetHalted(),
		LostNames:     row.GetLostNames(),
	}
	cmd := &commandpb.Command{Kind: &commandpb.Command_InstanceUpdate{InstanceUpdate: update}}
	r.recorder.Add(row.GetId(), cmd, func(err error) { r.recorded(row, err) })
}

// recordAttach records an instance that is attached, in place of all that waits
// to be recorded about it.
func (r *Registry) recordAttach(row *deploymentpb.Instance) {
	r.recorder.Remove(row.GetId(), func(*commandpb.Command) bool { return true })
	cmd := &commandpb.Command{Kind: &commandpb.Command_InstanceAttach{
		InstanceAttach: &commandpb.InstanceAttach{Instance: row},
	}}
	r.recorder.Add(row.GetId(), cmd, func(err error) { r.recorded(row, err) })
}

// recorded ends the stream of an instance whose row the cluster refuses: the
// instance is attached elsewhere by now, or its deployment is gone.
func (r *Registry) recorded(row *deploymentpb.Instance, err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.streams.Get(row.GetId()); a != nil && a.row.GetGeneration() == row.GetGeneration() {
		a.End(errs.New(errs.KindOf(err), "attach instance: the cluster refuses it: %w", err))
	}
}

// reconcile records instances again whose rows were changed by another node or
// a restore: they were marked lost while this node could not be reached, or their
// rows are older.
func (r *Registry) reconcile(ctx context.Context) error {
	return r.cfg.Node.Reconcile(ctx, r.cfg.Reconcile, func(tx *state.Tx) bool {
		tx.InstancesOfNode(r.cfg.Node.ID) // Reading the rows makes Reconcile watch them.
		done := true
		for _, a := range r.streams.All() {
			if !r.repairRow(a) {
				done = false
			}
		}
		return done
	})
}

// repairRow records an instance again if its row in the state is wrong. It returns false if the row has to be
// looked at again, because a change of the row is on its way to the state.
func (r *Registry) repairRow(a *attachment) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.row.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || r.streams.Get(a.inst.id) != a {
		return true
	}
	if r.recorder.Waiting(a.inst.id) > 0 {
		return false
	}
	row := r.cfg.Node.Store.Read().Instance(a.inst.id)
	switch {
	case row.GetGeneration() > a.row.GetGeneration():
		a.End(errs.New(errs.StaleAttempt,
			"attach instance: attached to another node by generation %d", row.GetGeneration()))
	case !sameRow(row, a.row):
		r.recordAttach(a.row)
	}
	return true
}

func sameRow(a, b *deploymentpb.Instance) bool {
	return a.GetNodeId() == b.GetNodeId() && a.GetNodeBoot() == b.GetNodeBoot() &&
		a.GetGeneration() == b.GetGeneration() && a.GetState() == b.GetState() && a.GetEndedNap() == b.GetEndedNap() &&
		a.GetChildPid() == b.GetChildPid() && a.GetChildStarts() == b.GetChildStarts() &&
		a.GetPhase() == b.GetPhase() && a.GetPhaseReason() == b.GetPhaseReason() && a.GetPort() == b.GetPort() &&
		bytes.Equal(a.GetChildConfig(), b.GetChildConfig()) && bytes.Equal(a.GetRestartWanted(), b.GetRestartWanted())
}
