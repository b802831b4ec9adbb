package procedure

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
)

// handOver returns when the drained machine writes to no volume with copies. A forced drain does not wait for that, and
// no drain moves the volumes whose apps are tied to the machine.
func (r *removal) handOver(ctx context.Context) error {
	name := r.request.Name
	api := copiespb.NewCopiesServiceClient(r.Cluster)
	_, err := r.awaitCluster(ctx, moveLimit, func(*lifecycle.Cluster) string {
		reply, err := api.List(ctx, &copiespb.ListRequest{})
		if err != nil {
			return "the servers do not list the volumes: " + err.Error()
		}
		for _, v := range reply.GetVolumes() {
			if !lifecycle.IsLeaving(v, name, r.request.Successor != "") {
				continue
			}
			text := fmt.Sprintf("%s still writes to volume %s/%s", name, v.GetProject(), v.GetName())
			request := &copiespb.MoveRequest{Project: v.GetProject(), Workspace: v.GetWorkspace(), Name: v.GetName()}
			if v.GetPhase() != copiespb.Volume_PHASE_ACTIVE {
				return text
			}
			if _, err := api.Move(ctx, request); err != nil {
				text += ": " + err.Error()
			}
			return text
		}
		return ""
	})
	if errs.Is(err, errs.Deadline) && r.request.Force {
		r.Progress(name, "going on anyway: "+err.Error())
		return nil
	}
	return err
}

// targetOf returns the machine on which to restore a plain volume. If its app also has a volume with copies, that is
// the new writer of that volume, because the app can run nowhere else.
func (s *Session) targetOf(ctx context.Context, move lifecycle.Move) (string, error) {
	target := move.To
	if move.Beside == "" {
		return target, nil
	}
	const takeoverLimit = 2 * time.Minute
	_, err := s.awaitCluster(ctx, takeoverLimit, func(*lifecycle.Cluster) string {
		reply, err := copiespb.NewCopiesServiceClient(s.Cluster).Get(ctx, &copiespb.GetRequest{Id: move.Beside})
		v := reply.GetVolume()
		switch {
		case errs.Is(err, errs.NotFound) || v.GetRemoved() || lifecycle.IsStranded(v):
		case err != nil:
			return err.Error()
		case v.GetPhase() == copiespb.Volume_PHASE_HANDOVER || v.Holder(v.GetWriter()) == nil:
			return fmt.Sprintf(`volume %s/%s has no new primary machine: see "waypoint volume list"`, v.GetProject(), v.GetName())
		default:
			target = v.GetWriter()
		}
		return ""
	})
	return target, err
}
