package fsm

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// attachment names one attach of an instance or a runner. A command that is
// about another attach than the row's is stale: a late detach must not undo a newer
// attach, nor a late attach a newer detach.
type attachment struct {
	nodeID     string
	nodeBoot   string
	generation uint64
}

func attachmentOf(row interface {
	GetNodeId() string
	GetNodeBoot() string
	GetGeneration() uint64
}) attachment {
	return attachment{row.GetNodeId(), row.GetNodeBoot(), row.GetGeneration()}
}

func staleAttach(what, id string) error {
	return errs.New(errs.StaleAttempt, "%s %s has reattached or ended since", what, id)
}

// instanceAttach records the home of an instance.
func instanceAttach(o *op, c *commandpb.InstanceAttach) (*commandpb.Result, error) {
	instance := c.GetInstance()
	if instance.GetId() == "" || instance.GetNodeId() == "" || instance.GetGeneration() == 0 {
		return nil, errs.New(errs.Invalid, "an attach needs an instance, a node and a generation")
	}
	deployment := o.Deployment(instance.GetDeploymentId())
	switch {
	case deployment == nil:
		return nil, errs.New(errs.NotFound, "there is no deployment %s", instance.GetDeploymentId())
	case deployment.GetStatus() == deploymentpb.Status_STATUS_DESTROYED:
		return nil, errs.New(errs.Conflict, "deployment %s is destroyed", deployment.GetId())
	}
	old := o.Instance(instance.GetId())
	if err := checkInstanceAttach(instance, old); err != nil {
		return nil, err
	}
	row := proto.CloneOf(instance)
	row.App = deployment.GetApp()
	row.DeploymentSequence = deployment.GetSequence()
	row.State = deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	row.ExitCode = 0
	row.AskedToEnd = false
	row.Halted = instance.GetHalted() && o.active(nodeVersion8)
	if !o.active(nodeVersion9) {
		row.LostNames = nil
	}
	row.StartedAt = o.now
	row.AttachedAt = o.now
	row.ChangedAt = o.now
	if old != nil {
		row.StartedAt = old.GetStartedAt()
	}
	row.RestartGrant = old.GetRestartGrant()
	row.ChildSince = childSince(o, row, old)
	row.PhaseSince = phaseSince(o, row, old)
	row.Homes = homes(o, row, old)
	state.Put(o.WriteTx, row)
	noteReady(o, row)
	followBackend(o, row.GetApp())
	return done(row.GetId()), nil
}

// maxHomes is how many home nodes an instance's row remembers.
const maxHomes = 16

// homes returns the nodes that an instance has been attached to. The list is empty until the instance moves.
func homes(o *op, row, old *deploymentpb.Instance) []*deploymentpb.Home {
	if old == nil || old.GetNodeId() == row.GetNodeId() || !o.active(nodeVersion2) {
		return old.GetHomes()
	}
	list := slices.Clone(old.GetHomes())
	if len(list) == 0 {
		list = append(list, &deploymentpb.Home{NodeId: old.GetNodeId(), Since: old.GetStartedAt()})
	}
	list = append(list, &deploymentpb.Home{NodeId: row.GetNodeId(), Since: o.now})
	return list[max(0, len(list)-maxHomes):]
}

// childSince returns when the child's counters reached their values in row.
func childSince(o *op, row, old *deploymentpb.Instance) *timestamppb.Timestamp {
	sameChild := row.GetChildPid() == old.GetChildPid() && row.GetChildStarts() == old.GetChildStarts()
	if old.GetChildSince() != nil && sameChild {
		return old.GetChildSince()
	}
	return o.now
}

// phaseSince returns when the instance entered the phase in row.
func phaseSince(o *op, row, old *deploymentpb.Instance) *timestamppb.Timestamp {
	if old.GetPhaseSince() != nil && row.GetPhase() == old.GetPhase() {
		return old.GetPhaseSince()
	}
	return o.now
}

func checkInstanceAttach(instance, old *deploymentpb.Instance) error {
	if old == nil || instance.GetGeneration() > old.GetGeneration() {
		if old.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
			return staleAttach("instance", instance.GetId())
		}
		if old != nil && old.GetDeploymentId() != instance.GetDeploymentId() {
			return errs.New(errs.Invalid, "instance %s is of another deployment", instance.GetId())
		}
		return nil
	}
	// A node may repeat an attach, especially after it was wrongly marked as lost.
	switch old.GetState() {
	case deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, deploymentpb.InstanceState_INSTANCE_STATE_LOST:
		if attachmentOf(old) == attachmentOf(instance) && old.GetDeploymentId() == instance.GetDeploymentId() {
			return nil
		}
	}
	return staleAttach("instance", instance.GetId())
}

// instanceUpdate records what became of an attached instance. Without a state
// it updates the child's fields only.
func instanceUpdate(o *op, c *commandpb.InstanceUpdate) (*commandpb.Result, error) {
	old := o.Instance(c.GetId())
	if attachmentOf(old) != attachmentOf(c) {
		return nil, staleAttach("instance", c.GetId())
	}
	row := proto.CloneOf(old)
	if c.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_UNSPECIFIED {
		row.State = c.GetState()
	}
	if !validTransition(old.GetState(), row.GetState()) {
		return nil, staleAttach("instance", c.GetId())
	}
	switch row.GetState() {
	case deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
		row.ChildPid = c.GetChildPid()
		row.ChildStarts = c.GetChildStarts()
		row.ChildConfig = c.GetChildConfig()
		row.RestartWanted = c.GetRestartWanted()
		row.Phase = c.GetPhase()
		row.PhaseReason = c.GetPhaseReason()
		row.Port = c.GetPort()
		row.LastExitCode = c.GetLastExitCode()
		if o.active(nodeVersion5) {
			row.EndedNap = c.GetEndedNap()
			row.Sleeps = c.GetSleeps()
		}
		row.Halted = c.GetHalted() && o.active(nodeVersion8)
		if o.active(nodeVersion9) {
			row.LostNames = c.GetLostNames()
		}
	case deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
		row.ChildPid = 0
		row.ChildStarts = max(c.GetChildStarts(), old.GetChildStarts())
		row.ChildConfig = c.GetChildConfig()
		row.RestartWanted = nil
		row.ExitCode = c.GetExitCode()
		row.AskedToEnd = c.GetAskedToEnd()
		row.Phase = deploymentpb.Phase_PHASE_UNSPECIFIED
		row.PhaseReason = ""
	}
	row.ChildSince = childSince(o, row, old)
	row.PhaseSince = phaseSince(o, row, old)
	if proto.Equal(row, old) {
		return unchanged(c.GetId()), nil
	}
	if row.GetState() != old.GetState() {
		row.ChangedAt = o.now
	}
	state.Put(o.WriteTx, row)
	noteReady(o, row)
	if row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
		endUnknown(o, o.ExecSessionsIn(c.GetId()), "its instance exited")
	}
	if row.GetState() != old.GetState() {
		countCompleted(o, row)
		countEarlyFailure(o, row)
	}
	followBackend(o, row.GetApp())
	return done(c.GetId()), nil
}

// validTransition reports whether an instance may change its state like this within one attach. An attach that
// has ended does not begin again, and an exit is final.
func validTransition(old, next deploymentpb.InstanceState) bool {
	switch old {
	case deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
		return next == old
	case deploymentpb.InstanceState_INSTANCE_STATE_DETACHED:
		return next != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	}
	return true
}

// restartGrant allows instances to restart. The result names those that got a
// grant. It skips instances that are not attached, wait for another configuration
// by now, have restarted since, or have the same grant already.
func restartGrant(o *op, c *commandpb.RestartGrant) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	if n := len(c.GetInstances()); n > state.MaxRestartGrants {
		return nil, errs.New(errs.Invalid, "%d restart grants are too many for one command: send at most %d",
			n, state.MaxRestartGrants)
	}
	deployment := o.Deployment(c.GetDeploymentId())
	if deployment == nil || deployment.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		return nil, errs.New(errs.NotFound, "there is no deployment %s", c.GetDeploymentId())
	}
	var granted []string
	for _, wanted := range c.GetInstances() {
		row := o.Instance(wanted.GetInstanceId())
		if row.GetDeploymentId() != deployment.GetId() || !mayRestart(row, wanted) {
			continue
		}
		row = proto.CloneOf(row)
		row.RestartGrant = &deploymentpb.RestartGrant{Starts: wanted.GetStarts(), Config: wanted.GetConfig(), At: o.now}
		state.Put(o.WriteTx, row)
		granted = append(granted, row.GetId())
	}
	if len(granted) == 0 {
		return unchanged(), nil
	}
	return done(granted...), nil
}

func mayRestart(row *deploymentpb.Instance, wanted *commandpb.RestartGrant_Instance) bool {
	attached := row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	wantsConfig := len(row.GetRestartWanted()) > 0 && bytes.Equal(row.GetRestartWanted(), wanted.GetConfig())
	restartedSince := row.GetChildStarts() != wanted.GetStarts()
	alreadyGranted := row.RestartDue() && bytes.Equal(row.GetRestartGrant().GetConfig(), wanted.GetConfig())
	return attached && wantsConfig && !restartedSince && !alreadyGranted
}
