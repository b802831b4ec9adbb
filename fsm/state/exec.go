package state

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
)

func execSessionTable() *table[*execpb.Session] {
	return &table[*execpb.Session]{
		name: "exec_sessions",
		id:   func(k key, s *execpb.Session) key { return k.str(s.GetId()) },
		indexes: []index[*execpb.Session]{
			{
				name: "started",
				key: func(k key, s *execpb.Session) key {
					return k.time(s.GetStartedAt()).str(s.GetId())
				},
			},
			{
				name: "instance",
				key:  func(k key, s *execpb.Session) key { return whileRunning(k, s, s.GetInstanceId()) },
			},
			{name: "node", key: func(k key, s *execpb.Session) key { return whileRunning(k, s, s.GetNodeId()) }},
		},
	}
}

// whileRunning appends id to k while the session runs. An ended session gets no key, and so leaves the index.
func whileRunning(k key, s *execpb.Session, id string) key {
	if s.GetEndedAt() != nil {
		return nil
	}
	return k.str(id)
}

// ExecSession returns the record of an exec session.
func (tx *Tx) ExecSession(id string) *execpb.Session {
	return tx.tables.execSessions.get(tx, key{}.str(id))
}

// ExecSessions lists at most limit exec sessions, newest first; limit 0 is no
// limit. An empty instance id matches all instances. If running is set, sessions that have
// ended are left out.
func (tx *Tx) ExecSessions(ref *apppb.Ref, instanceID string, running bool, limit int) []*execpb.Session {
	return first(tx.tables.execSessions.descend(tx, "started", nil), limit, func(s *execpb.Session) bool {
		if running && s.GetEndedAt() != nil {
			return false
		}
		return matches(ref, s.GetApp()) && (instanceID == "" || s.GetInstanceId() == instanceID)
	})
}

// ExecSessionsIn lists the sessions that run in an instance.
func (tx *Tx) ExecSessionsIn(instanceID string) []*execpb.Session {
	return slices.Collect(tx.tables.execSessions.ascend(tx, "instance", key{}.str(instanceID)))
}

// ExecSessionsOn lists the sessions that run and whose home is the node.
func (tx *Tx) ExecSessionsOn(nodeID string) []*execpb.Session {
	return slices.Collect(tx.tables.execSessions.ascend(tx, "node", key{}.str(nodeID)))
}

// ExecSessionsBeyond skips the newest keep sessions, and lists at most limit of the older ones.
func (tx *Tx) ExecSessionsBeyond(keep, limit int) []*execpb.Session {
	var list []*execpb.Session
	skipped := 0
	for s := range tx.tables.execSessions.descend(tx, "started", nil) {
		switch {
		case skipped < keep:
			skipped++
		case len(list) < limit:
			list = append(list, s)
		default:
			return list
		}
	}
	return list
}
