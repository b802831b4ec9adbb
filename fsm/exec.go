package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// The record of a session is kept by the home nodes of its instance, each of which knows only its own
// part of the session. A home node that loses the session ends the record with an error. If the session
// resumes, the next home node removes that end. If no home node ends a record, it is ended when
// its last home node is lost, or when its instance exits or is pruned. A recorded exit is final.

// execStart records an exec session, or its resumption at another home. A command
// that does not match the existing record of its id is refused; the home node
// then reports the error.
func execStart(o *op, c *commandpb.ExecStart) (*commandpb.Result, error) {
	s := c.GetSession()
	if err := o.nodeOnly(); err != nil {
		return nil, err
	}
	if s.GetId() == "" || s.GetInstanceId() == "" {
		return nil, errs.New(errs.Invalid, "the record of an exec session needs its id and its instance")
	}
	old := o.ExecSession(s.GetId())
	row := proto.CloneOf(old)
	sameSession := old.GetInstanceId() == s.GetInstanceId() &&
		old.GetTokenId() == s.GetTokenId() &&
		slices.Equal(old.GetArgv(), s.GetArgv())
	switch {
	case old == nil:
		row = proto.CloneOf(s)
		row.StartedAt = o.atMostNow(s.GetStartedAt())
	case !sameSession:
		return nil, errs.New(errs.Conflict, "the record of exec session %s is of another instance, token or command",
			s.GetId())
	case !c.GetResumed() && s.GetStartedAt().AsTime().After(old.GetStartedAt().AsTime()):
		return nil, errs.New(errs.Conflict, "the record of exec session %s is of an earlier session with this id",
			s.GetId())
	case !c.GetResumed():
		// The start is repeated, or it arrives after the next home node has recorded the resumption.
		if s.GetStartedAt() != nil {
			row.StartedAt = s.GetStartedAt()
		}
	case old.GetExit() != nil:
		return unchanged(s.GetId()), nil
	}
	if old == nil || c.GetResumed() {
		row.EndedAt = nil
		row.Exit = nil
		row.Error = ""
		row.NodeId = o.caller.nodeID
		row.NodeBoot = s.GetNodeBoot()
	}
	if proto.Equal(row, old) {
		return unchanged(s.GetId()), nil
	}
	state.Put(o.WriteTx, row)
	if commandpb.JobOf(row.GetTokenId()) == nil { // Before a version is ready, a job only checks its progress.
		closeWayBack(o, o.Deployment(row.GetDeploymentId()), "a user has run a command in the new version")
	}
	return done(s.GetId()), nil
}

// execEnd records how a session ended, as its home reports it.
func execEnd(o *op, c *commandpb.ExecEnd) (*commandpb.Result, error) {
	if err := o.nodeOnly(); err != nil {
		return nil, err
	}
	old := o.ExecSession(c.GetId())
	switch {
	case old == nil:
		return nil, errs.New(errs.NotFound, "there is no record of exec session %s", c.GetId())
	case old.GetExit() != nil:
		return unchanged(c.GetId()), nil
	case c.GetExit() == nil && (old.GetEndedAt() != nil || old.GetNodeId() != o.caller.nodeID):
		return unchanged(c.GetId()), nil
	}
	row := proto.CloneOf(old)
	row.EndedAt = o.atMostNow(c.GetEndedAt())
	row.Exit = c.GetExit()
	row.Error = c.GetError()
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}

// endUnknown ends sessions whose exit code will never be reported.
func endUnknown(o *op, sessions []*execpb.Session, why string) {
	for _, s := range sessions {
		row := proto.CloneOf(s)
		row.EndedAt = o.now
		row.Error = "exit code unknown: " + why
		state.Put(o.WriteTx, row)
	}
}

// nodeOnly refuses the command unless a node has sent it on its own behalf.
func (o *op) nodeOnly() error {
	if o.caller.nodeID == "" {
		return errs.New(errs.PermissionDenied, "only a node does this")
	}
	return nil
}

// atMostNow returns the time at which a node says that something happened, which may be well before
// the command is applied. If that time is unset or in the future, it returns the entry's time.
func (o *op) atMostNow(t *timestamppb.Timestamp) *timestamppb.Timestamp {
	if t == nil || t.AsTime().After(o.position.time) {
		return o.now
	}
	return t
}
