package serve

import (
	"context"
	"errors"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

// status is the one place where a failure becomes a log line and a status. The
// cause of an internal error stays in the log, under the id that the caller sees.
func (c *chain) status(ctx context.Context, method string, err error) error {
	if cause := context.Cause(ctx); cause != nil && errors.Is(err, ctx.Err()) {
		err = cause
	}
	kind := errs.KindOf(err)
	var panicked *task.PanicError
	if errors.As(err, &panicked) {
		kind = errs.Internal // A panic is a defect, even if its value is an error of another kind.
	}
	switch kind {
	case errs.Internal:
		err = c.internal(method, err)
	case errs.Unavailable, errs.OutcomeUnknown:
		c.Logger.Debug("call failed", "method", method, "error", err)
	default:
		c.Logger.Trace("call refused", "method", method, "kind", kind, "error", err)
	}
	return errs.ToStatus(err)
}

// internal logs an internal error and returns the error for the caller, without
// details. An error with an id is already in the log of the node where it happened.
func (c *chain) internal(method string, err error) error {
	var known *errs.Error
	if errors.As(err, &known) && known.Kind == errs.Internal && known.ID != "" {
		c.Logger.Warn("call failed elsewhere", "method", method, "id", known.ID, "error", err)
		return known
	}
	id := ids.New()
	c.Logger.Error("call failed", "method", method, "id", id, "error", err)
	shown := errs.New(errs.Internal,
		"internal error in %s: look for id %[3]s in the log of node %[2]s; retry, and report it if it happens again",
		method, c.NodeName, id)
	shown.ID = id
	return shown
}
