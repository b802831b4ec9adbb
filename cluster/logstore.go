package cluster

import (
	"errors"
	"syscall"

	"waypoint/cluster/datadir"
	"waypoint/cluster/raftstore"
	"waypoint/errs"
)

// LogStores lists the kinds of stores for a node's Raft log, the default of a
// new node first.
func LogStores() []string { return raftstore.Kinds() }

// refusedLog explains what to do when Raft's files cannot be opened. They must
// never be restored from a copy, which would lack votes and entries that the
// cluster counts on.
func refusedLog(dir *datadir.Dir, err error) error {
	if other, ok := errors.AsType[*raftstore.OtherKindError](err); ok {
		return errs.New(errs.Conflict, "data directory %s: %w; "+
			"leave -log-store out, or move the log with this node stopped: "+
			"waypoint server migrate-log -data-dir=%s -to=%s", dir.Path(), err, dir.Path(), other.Asked)
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return errs.New(errs.Unavailable, "%s needs more room: %w; nothing is lost: make room and start again",
			dir.Raft(), err)
	}
	if unreadable := datadir.Unreadable(dir.Raft(), err); unreadable != nil {
		return unreadable
	}
	return errs.New(errs.Internal,
		"%s is missing or damaged: %w; nothing was changed: do not restore %s from a copy; %s",
		dir.Raft(), err, dir.Raft(), datadir.ReplaceAdvice)
}
