package instance

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
)

// grantDebounce is the pause between two reads of the restart grants, so that
// many are handled at a time.
const grantDebounce = 20 * time.Millisecond

// sendGrants sends new restart grants in the state to the instances that are
// attached here. It runs until ctx ends.
func (r *Registry) sendGrants(ctx context.Context) error {
	return r.cfg.Node.Reconcile(ctx, grantDebounce, func(tx *state.Tx) bool {
		for _, row := range tx.InstancesToRestart(r.cfg.Node.ID) {
			r.mu.Lock()
			if a := r.streams.Get(row.GetId()); a != nil {
				a.sendGrant(row)
			}
			r.mu.Unlock()
		}
		return true
	})
}

// sendGrant sends the instance the restart grant in its replicated row, unless it
// was sent that one or has reported something newer. Requests that the instance has
// finish first: new ones go elsewhere since it has the grant. A second message does no
// harm: the instance restarts its child only if that has been started as often as
// the grant says. The caller holds Registry.mu.
func (a *attachment) sendGrant(row *deploymentpb.Instance) {
	grant := row.GetRestartGrant()
	if row.GetNodeBoot() != a.row.GetNodeBoot() || row.GetGeneration() != a.row.GetGeneration() ||
		grant.GetStarts() != a.row.GetChildStarts() || len(a.row.GetRestartWanted()) == 0 || proto.Equal(a.grant, grant) {
		return
	}
	a.grant = grant
	r := a.registry
	r.life.Go(func() {
		r.cfg.Drain(r.life.Context(), row, false)
		r.mu.Lock()
		defer r.mu.Unlock()
		if a.grant == grant {
			a.out.setRestart(&entrypointpb.Down{Kind: &entrypointpb.Down_Restart{Restart: &entrypointpb.Restart{Starts: grant.GetStarts()}}})
		}
	})
}

// resendGrant sends the restart grant again when the instance wants to restart
// for another configuration than before, or wants to restart again: it ignored a
// grant that came while it did not. The caller holds Registry.mu.
func (a *attachment) resendGrant() {
	a.grant = nil
	row := a.registry.cfg.Node.Store.Read().Instance(a.row.GetId())
	if row.RestartDue() && bytes.Equal(row.GetRestartGrant().GetConfig(), a.row.GetRestartWanted()) {
		a.sendGrant(row)
	}
}
