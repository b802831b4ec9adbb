package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
)

// This file has the commands with which machines and the leader move volumes with copies on. Package handover makes
// the decisions. Every command ends with all steps that are due, so that a handover waits for no turn of the leader.

// world returns what the decisions about a volume depend on.
func world(o *op, v *copiespb.Volume) handover.World {
	return o.CopiesWorld(v.GetProject(), v.GetWorkspace(), o.position.time)
}

// advanceCopies stores changed volumes of a workspace, and takes the steps that are due there. It reports whether any
// volume differs from before.
func advanceCopies(o *op, project, workspace string, changed ...*copiespb.Volume) (differs bool) {
	for _, v := range changed {
		differs = putCopies(o, v) || differs
	}
	volumes := o.CopiesEverOfWorkspace(project, workspace)
	for _, v := range handover.Next(o.CopiesWorld(project, workspace, o.position.time), volumes) {
		differs = putCopies(o, v) || differs
	}
	return differs
}

// saveCopies is advanceCopies for a command that has changed volumes of one workspace.
func saveCopies(o *op, changed ...*copiespb.Volume) *commandpb.Result {
	first := changed[0]
	if !advanceCopies(o, first.GetProject(), first.GetWorkspace(), changed...) {
		return unchanged(first.GetId())
	}
	return done(first.GetId())
}

// putCopies stores a volume, and keeps its project's record in step. It deletes a volume that has ended.
func putCopies(o *op, v *copiespb.Volume) (differs bool) {
	old := o.Copies(v.GetId())
	if proto.Equal(v, old) {
		return false
	}
	followWriter(o, v)
	dropBranchIfAbandoned(o, old, v)
	if v.GetRemoved() && len(v.GetHolders()) == 0 {
		state.Delete(o.WriteTx, v)
	} else {
		state.Put(o.WriteTx, v)
	}
	return true
}

// heldCopies returns a copy of the row of a volume that the caller's own machine holds, and that machine's name.
func heldCopies(o *op, id string) (*copiespb.Volume, string, error) {
	machine := o.MachineOfToken(o.caller.token.GetId())
	if machine == nil {
		return nil, "", errs.New(errs.PermissionDenied, "only the machine service of a machine speaks for its volumes")
	}
	v := o.Copies(id)
	if v.Holder(machine.GetName()) == nil {
		return nil, "", errs.New(errs.NotFound, "machine %s holds no volume %s", machine.GetName(), id)
	}
	return proto.CloneOf(v), machine.GetName(), nil
}

// copiesReport records what the caller's own machine has of a volume.
func copiesReport(o *op, c *commandpb.CopiesReport) (*commandpb.Result, error) {
	v, machine, err := heldCopies(o, c.GetRequest().GetId())
	if err != nil {
		return nil, err
	}
	if c.GetRequest().GetHolding() == nil {
		return nil, errs.New(errs.Invalid, "the report does not say what the machine holds")
	}
	w := world(o, v)
	if err := w.Report(v, machine, c.GetRequest().GetHolding()); err != nil {
		return nil, err
	}
	w.Evict(v, machine, jobNeeding(o, v))
	return saveCopies(o, v), nil
}

// copiesConfirmers sets the confirmers of a volume for its writer.
func copiesConfirmers(o *op, c *commandpb.CopiesConfirmers) (*commandpb.Result, error) {
	v, machine, err := heldCopies(o, c.GetRequest().GetId())
	if err != nil {
		return nil, err
	}
	if c.GetRequest().GetAcks() != 0 && !o.active(nodeVersion10) {
		return nil, errs.New(errs.Invalid, "no volume waits for several copies until the upgrade is finalized")
	}
	if err := handover.SetConfirmers(v, machine, c.GetRequest()); err != nil {
		return nil, err
	}
	return saveCopies(o, v), nil
}

// copiesAdvance takes the steps that are due in a workspace.
func copiesAdvance(o *op, c *commandpb.CopiesAdvance) (*commandpb.Result, error) {
	if c.GetProject() == "" {
		return machineHealth(o, healthIn(o, c))
	}
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}

	if !advanceCopies(o, c.GetProject(), c.GetWorkspace()) {
		return unchanged(), nil
	}
	return done(), nil
}

// forgetHolder takes a removed machine out of all volumes, and hands those over that it has written to.
func forgetHolder(o *op, machine string) {
	held := o.CopiesHeldBy(machine)
	for _, v := range held {
		row := proto.CloneOf(v)
		handover.Forget(row, machine)
		putCopies(o, row)
	}
	advanceWorkspaces(o, held)
}

// advanceWorkspaces takes the steps that are due in the workspaces of volumes.
func advanceWorkspaces(o *op, volumes []*copiespb.Volume) {
	seen := map[[2]string]bool{}
	for _, v := range volumes {
		workspace := [2]string{v.GetProject(), v.GetWorkspace()}
		if !seen[workspace] {
			seen[workspace] = true
			advanceCopies(o, v.GetProject(), v.GetWorkspace())
		}
	}
}

// recoverCopies is for a state from which the cluster is recovered. That state may be old, so no copy takes over until
// the volume's writer has named the confirmers again.
func recoverCopies(o *op) {
	markMachines(o, &commandpb.MachineHealth{})
	for _, v := range o.AllCopies() {
		// The fill may have ended since. The row would let another pass overwrite what the apps have written, or have
		// the volume deleted as abandoned. Machines keep the files of a volume that has no row.
		if v.GetFill() != nil && !v.GetRemoved() {
			state.Delete(o.WriteTx, v)
			continue
		}
		row := proto.CloneOf(v)
		handover.Distrust(row)
		putCopies(o, row)
	}
}

// copiesRows is the part of Rows for the commands about volumes with copies.
func copiesRows(tx *state.Tx, kind commandpb.Kind) *commandpb.Rows {
	var v *copiespb.Volume
	switch kind := kind.(type) {
	case *commandpb.Command_CopiesProvide:
		request := kind.CopiesProvide.GetRequest()
		spec := tx.Job(request.GetFence().GetJobId()).GetSpec()
		v = tx.CopiesNamed(spec.GetProject(), spec.GetWorkspace(), request.GetName())
	case *commandpb.Command_CopiesConfirmers:
		v = tx.Copies(kind.CopiesConfirmers.GetRequest().GetId())
	case *commandpb.Command_CopiesSnapshot:
		v = tx.Copies(kind.CopiesSnapshot.GetRequest().GetId())
	case *commandpb.Command_CopiesPlaced:
		v = tx.Copies(kind.CopiesPlaced.GetRequest().GetId())
	case *commandpb.Command_CopiesRemove:
		v = tx.Copies(kind.CopiesRemove.GetRequest().GetId())
	case *commandpb.Command_CopiesRestore:
		request := kind.CopiesRestore.GetRequest()
		v = tx.CopiesNamed(request.GetProject(), request.GetWorkspace(), request.GetName())
	case *commandpb.Command_CopiesDeleteSnapshots:
		request := kind.CopiesDeleteSnapshots.GetRequest()
		v = tx.CopiesNamed(request.GetProject(), request.GetWorkspace(), request.GetName())
	case *commandpb.Command_CopiesMove:
		request := kind.CopiesMove.GetRequest()
		group, _ := groupNamed(tx, request.GetProject(), request.GetWorkspace(), request.GetName())
		return &commandpb.Rows{Copies: group}
	default:
		return nil
	}
	if v == nil {
		return &commandpb.Rows{}
	}
	return &commandpb.Rows{Copies: []*copiespb.Volume{v}}
}
